//! The table of all commands: the data commands of the `commands` crate, and those that the router implements itself.

use std::sync::LazyLock;

use ringhold_commands::Keys;
use ringhold_router_core::cache::{Permission, Reach, Scope};
use rustc_hash::FxHashMap;

use super::{client, connection, describe, keyspace, loads, pubsub, scripts, server, transactions};
pub(super) use crate::known::{Command, Family, Handler, Known};

const FAMILIES: [(Family, &[Command]); 9] = [
    (Family::Client, client::COMMANDS),
    (Family::Connection, connection::COMMANDS),
    (Family::Describe, describe::COMMANDS),
    (Family::PubSub, pubsub::COMMANDS),
    (Family::Keyspace, keyspace::COMMANDS),
    (Family::Loads, loads::COMMANDS),
    (Family::Scripts, scripts::COMMANDS),
    (Family::Server, server::COMMANDS),
    (Family::Transactions, transactions::COMMANDS),
];

/// The permission for commands that read keys.
pub(super) const READ: Permission = Permission::Granted(Scope::Read, Reach::Keys);
/// The permission for commands that change keys and return no stored data.
pub(super) const WRITE: Permission = Permission::Granted(Scope::Write, Reach::Keys);
/// The permission for commands that change keys and also return stored data.
pub(super) const READ_WRITE: Permission = Permission::Granted(Scope::ReadWrite, Reach::Keys);

pub(super) const NO_KEYS: Keys = Keys::NONE;

/// Makes a row of the table.
pub(super) const fn command(name: &'static str, arity: i16, permission: Permission, keys: Keys) -> Command {
    Command { name, arity, permission, keys }
}

/// All commands, ordered by name.
pub(super) static ALL_COMMANDS: LazyLock<Vec<Known>> = LazyLock::new(|| {
    let data = ringhold_commands::all().map(|spec| (spec.name, spec.arity, Handler::Data(spec)));
    let own = FAMILIES.iter().flat_map(|(family, commands)| {
        commands.iter().map(|command| (command.name, command.arity, Handler::Router(*family, command)))
    });
    let mut all: Vec<_> = data.chain(own).collect();
    all.sort_unstable_by_key(|(name, ..)| *name);
    all.into_iter().enumerate().map(|(number, (name, arity, handler))| Known { name, arity, number, handler }).collect()
});

/// The names are fixed, so the hash function need not resist collisions that a client chooses.
static BY_NAME: LazyLock<FxHashMap<&[u8], &Known>> =
    LazyLock::new(|| ALL_COMMANDS.iter().map(|known| (known.name.as_bytes(), known)).collect());

/// Looks a command up by its name, in any letter case.
pub(crate) fn find(name: &[u8]) -> Option<&'static Known> {
    /// An upper bound on the length of command names.
    const BYTES_MAX: usize = 32;
    let mut lower = [0; BYTES_MAX];
    let lower = lower.get_mut(..name.len())?;
    lower.copy_from_slice(name);
    lower.make_ascii_lowercase();
    BY_NAME.get(&*lower).copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_name_stands_once_and_is_found_in_any_case() {
        assert_eq!(BY_NAME.len(), ALL_COMMANDS.len());
        for known in &*ALL_COMMANDS {
            let found = find(known.name.to_uppercase().as_bytes()).expect("it is there");
            assert_eq!(found.number, known.number);
        }
        assert!(find(b"nosuch").is_none() && find(&[b'x'; 99]).is_none() && find(b"").is_none());
    }
}
