//! What there is to know of a command before it runs.

use std::{collections::HashMap, sync::LazyLock};

use bytes::Bytes;

use super::{
    bitfield, bits, client, connection, counters, describe, expiry, hashes, keys, keyspace, loads, many, pubsub,
    ranges, scripts, server, sets, sorted, strings, transactions,
};
use crate::cache::{Need, Reach, Scope};

/// One command.
#[derive(Clone, Copy, Debug)]
pub(in crate::redis) struct Command {
    /// In lower case.
    pub(in crate::redis) name: &'static str,
    /// How many arguments it has, its name included; negative: at least so many.
    pub(in crate::redis) arity: i16,
    /// The permission that every form of it needs.
    need: Need,
    /// For a write: whether these arguments make it return stored content.
    returns_content: Option<fn(&[Bytes]) -> bool>,
    /// Where its keys are: the first, the last (negative: from the end), and how far one is from the next.
    pub(in crate::redis) keys: (i16, i16, i16),
}

/// The files that commands are in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::redis) enum Family {
    /// Numbers inside values.
    Bitfield,
    /// Single bits of values.
    Bits,
    /// What a connection says of itself.
    Client,
    /// Of the connection.
    Connection,
    /// Numbers.
    Counters,
    /// Of commands.
    Describe,
    /// Messages between clients.
    PubSub,
    /// Times to live.
    Expiry,
    /// Hashes.
    Hashes,
    /// Keys whatever is under them.
    Keys,
    /// All keys of a database.
    Keyspace,
    /// One load for many misses.
    Loads,
    /// Any number of keys.
    Many,
    /// Parts of values.
    Ranges,
    /// Scripts.
    Scripts,
    /// Of the server.
    Server,
    /// Sets.
    Sets,
    /// Sorted sets.
    Sorted,
    /// Whole values.
    Strings,
    /// Several commands at once.
    Transactions,
}

/// All tables.
const FAMILIES: [(Family, &[Command]); 20] = [
    (Family::Bitfield, bitfield::COMMANDS),
    (Family::Bits, bits::COMMANDS),
    (Family::Client, client::COMMANDS),
    (Family::Connection, connection::COMMANDS),
    (Family::Counters, counters::COMMANDS),
    (Family::Describe, describe::COMMANDS),
    (Family::PubSub, pubsub::COMMANDS),
    (Family::Expiry, expiry::COMMANDS),
    (Family::Hashes, hashes::COMMANDS),
    (Family::Keys, keys::COMMANDS),
    (Family::Keyspace, keyspace::COMMANDS),
    (Family::Loads, loads::COMMANDS),
    (Family::Many, many::COMMANDS),
    (Family::Ranges, ranges::COMMANDS),
    (Family::Scripts, scripts::COMMANDS),
    (Family::Server, server::COMMANDS),
    (Family::Sets, sets::COMMANDS),
    (Family::Sorted, sorted::COMMANDS),
    (Family::Strings, strings::COMMANDS),
    (Family::Transactions, transactions::COMMANDS),
];

/// Reads keys.
pub(super) const READ: Need = Need::Granted(Scope::Read, Reach::Keys);
/// Changes keys. The reply may say whether something existed, and how many members or bytes there are, but holds no stored content.
pub(super) const WRITE: Need = Need::Granted(Scope::Write, Reach::Keys);

/// Both: it answers what it changes.
pub(super) const READ_WRITE: Need = Need::Granted(Scope::ReadWrite, Reach::Keys);

/// Where keys are: nowhere.
pub(super) const NO_KEYS: (i16, i16, i16) = (0, 0, 0);
/// The first argument.
pub(super) const FIRST: (i16, i16, i16) = (1, 1, 1);
/// The first two.
pub(super) const PAIR: (i16, i16, i16) = (1, 2, 1);
/// Every other one, from the first on.
pub(super) const EVERY_OTHER: (i16, i16, i16) = (1, -1, 2);
/// All arguments.
pub(super) const ALL: (i16, i16, i16) = (1, -1, 1);

/// A line of a table.
pub(super) const fn command(name: &'static str, arity: i16, need: Need, keys: (i16, i16, i16)) -> Command {
    Command { name, arity, need, returns_content: None, keys }
}

/// A command with its place among all.
#[derive(Clone, Copy, Debug)]
pub(in crate::redis) struct Known {
    /// The file that it is in.
    pub(in crate::redis) family: Family,
    /// Its place in the order of names.
    pub(in crate::redis) number: usize,
    /// What there is to know of it.
    pub(in crate::redis) command: &'static Command,
}

/// All commands, by name.
pub(super) static ALL_COMMANDS: LazyLock<Vec<Known>> = LazyLock::new(|| {
    let all = FAMILIES.iter().flat_map(|(family, commands)| commands.iter().map(|command| (*family, command)));
    let mut all: Vec<_> = all.map(|(family, command)| Known { family, number: 0, command }).collect();
    all.sort_unstable_by_key(|known| known.command.name);
    all.iter_mut().enumerate().for_each(|(number, known)| known.number = number);
    all
});

static BY_NAME: LazyLock<HashMap<&str, &Known>> =
    LazyLock::new(|| ALL_COMMANDS.iter().map(|known| (known.command.name, known)).collect());

/// The command of this name, in any case.
pub(in crate::redis) fn find(name: &[u8]) -> Option<&'static Known> {
    /// Longer than all names.
    const BYTES_MAX: usize = 32;
    let mut lower = [0; BYTES_MAX];
    let lower = lower.get_mut(..name.len())?;
    lower.copy_from_slice(name);
    lower.make_ascii_lowercase();
    BY_NAME.get(std::str::from_utf8(lower).ok()?).copied()
}

impl Command {
    /// Marks a write that returns stored content with some arguments, and then needs the scope `read` too.
    pub(super) const fn returns_content_if(self, condition: fn(&[Bytes]) -> bool) -> Self {
        Self { returns_content: Some(condition), ..self }
    }

    /// The permission that it needs with these arguments after its name.
    pub(in crate::redis) fn need(&self, args: &[Bytes]) -> Need {
        if self.returns_content.is_some_and(|condition| condition(args)) { READ_WRITE } else { self.need }
    }

    /// The keys among the arguments, the command's name included.
    pub(in crate::redis) fn keys<'a, T>(&self, args: &'a [T]) -> impl Iterator<Item = &'a T> {
        let (first, last, step) = self.keys;
        let last = if last < 0 { args.len() as i64 + i64::from(last) } else { last.into() };
        let first = if first > 0 { first as usize } else { usize::MAX };
        args.iter()
            .enumerate()
            .skip(first)
            .step_by(step.max(1) as usize)
            .filter_map(move |(at, key)| (at as i64 <= last).then_some(key))
    }

    /// Whether it changes something.
    pub(in crate::redis) const fn is_write(&self) -> bool {
        matches!(self.need, Need::Granted(Scope::Write | Scope::ReadWrite | Scope::Admin, _))
    }

    /// Whether it may have so many arguments, its name included.
    pub(in crate::redis) const fn takes(&self, args: usize) -> bool {
        if self.arity < 0 { args >= self.arity.unsigned_abs() as usize } else { args == self.arity as usize }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_name_stands_once_and_is_found_in_any_case() {
        assert_eq!(BY_NAME.len(), ALL_COMMANDS.len());
        for known in &*ALL_COMMANDS {
            let found = find(known.command.name.to_uppercase().as_bytes()).expect("it is there");
            assert_eq!(found.number, known.number);
        }
        assert!(find(b"nosuch").is_none() && find(&[b'x'; 99]).is_none() && find(b"").is_none());
    }
}
