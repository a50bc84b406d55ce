//! Programs (Redis commands or scripts that a key's primary runs), and the per-key operations of transactions.

use serde::{Deserialize, Serialize};

use super::{
    intents::Anchor,
    parts::{Parts, bytes, number},
    point::{Condition, NewRecord},
    raw,
    structure::{Edit, Pick},
    ttl::Ttl,
};
use crate::{events::EventNames, ids::RangeId};

/// The maximum number of commands in one program, which limits the time for which it locks a shard.
pub const PROGRAM_COMMANDS_MAX: usize = 1_000;
/// The maximum size of the replies that a node builds for one program, in bytes. The router runs programs with larger
/// replies itself.
pub const PROGRAM_REPLY_BYTES_MAX: usize = 4 << 20;
/// The longest script that a node compiles and runs, in bytes.
pub const SCRIPT_BYTES_MAX: usize = 16 * 1024;
/// How long a hold lasts after it was acquired or renewed, in milliseconds.
pub const HOLD_MS: u64 = 2_500;
/// The minimum duration of a newly granted hold, in milliseconds.
///
/// The time that the router has waited for the key is subtracted from the
/// hold's duration, down to this minimum. Otherwise a router that hung during the wait would still get a full-length
/// hold, and block the key until that expires.
pub const GRANT_MIN_MS: u64 = 400;

/// Code that runs on one key in one atomic step.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Program<'a> {
    /// The commands or the script to run.
    #[serde(borrow)]
    pub code: Code<'a>,
    /// Whether the replies are encoded in RESP3 instead of RESP2.
    pub is_resp3: bool,
    /// Whether running the program counts as an access to the key.
    pub is_access: bool,
    /// The seed for the program's random choices.
    pub seed: u64,
    /// The maximum length of a string that the program may build, in bytes.
    pub value_bytes_max: u64,
}

/// The code of a program.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Code<'a> {
    /// Commands, as [`append_command`] packs them. Each has one reply.
    Commands(#[serde(serialize_with = "raw::bytes")] &'a [u8]),
    /// A Lua script, which has one reply. It is boxed, so that it does not enlarge every action.
    Script(#[serde(borrow)] Box<ScriptCode<'a>>),
}

/// A Lua script whose only entry in `KEYS` is the operation's key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScriptCode<'a> {
    /// The SHA-1 of the text, by which the node finds the script if it has compiled it before.
    pub sha1: [u8; 20],
    /// The source text.
    #[serde(serialize_with = "raw::bytes")]
    pub text: &'a [u8],
    /// The script's `ARGV`, packed by [`append_command`] with an empty name.
    #[serde(serialize_with = "raw::bytes")]
    pub args: &'a [u8],
    /// Whether the script must not write.
    pub is_read_only: bool,
}

/// Appends a command to the packed commands of a program.
pub fn append_command(out: &mut Vec<u8>, name: &str, args: &[impl AsRef<[u8]>]) {
    bytes(out, name.as_bytes());
    number(out, args.len() as u64);
    args.iter().for_each(|arg| bytes(out, arg.as_ref()));
}

/// Decodes the next command from `packed`, puts its arguments into `args` and returns its name. Returns `None` if the
/// bytes are malformed.
pub fn take_command<'a>(packed: &mut &'a [u8], args: &mut Vec<&'a [u8]>) -> Option<&'a [u8]> {
    let mut parts = Parts(packed);
    let name = parts.bytes()?;
    args.clear();
    for _ in 0..parts.number()? {
        args.push(parts.bytes()?);
    }
    *packed = parts.0;
    Some(name)
}

/// One step of a transaction on a key that it holds.
///
/// Reads and writes work on a staged copy of the record, which is invisible to other requests until [`Step::Commit`].
/// They have the same outcomes as the corresponding ordinary actions, except that a staged write has no version yet. A
/// failed step leaves the staged record unchanged.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Step<'a> {
    /// Does nothing but acquire or renew the hold. The outcome is a miss.
    Hold,
    /// Reads the whole record, or the members that `pick` selects.
    Read {
        /// The members to read; `None` for the whole record.
        #[serde(borrow)]
        pick: Option<Pick<'a>>,
        /// Whether the read counts as a use of the key.
        is_access: bool,
    },
    /// Runs a program.
    Run(#[serde(borrow)] Program<'a>),
    /// Stores a record.
    Set(#[serde(borrow)] NewRecord<'a>),
    /// Adds to an integer, as [`Action::Increment`](super::Action::Increment) does.
    Increment {
        /// The amount to add.
        by: i64,
        /// The initial value if the key is missing. `by` is added to it.
        initial: i64,
        /// The record to create if the key is missing, and the conditions.
        #[serde(borrow)]
        record: NewRecord<'a>,
    },
    /// Changes members of a structure.
    Edit(#[serde(borrow)] Edit<'a>),
    /// Gives the record a new TTL.
    Touch(Ttl),
    /// Removes the record if all these conditions hold.
    Delete(Vec<Condition>),
    /// Applies the staged record as one effect, and ends the hold.
    Commit,
    /// Discards the staged record and its intent, and ends the hold. The outcome is a miss.
    Release,
    /// Sets the keyspace notification names that the change feed reports for the preceding write. The outcome is a
    /// miss.
    Name(EventNames),
    /// Renews this hold and all the transaction's other holds at the node. The outcome is a miss.
    HoldAll,
    /// Replicates the staged write as an intent, which blocks the key until it is applied or released. The outcome is a miss.
    /// It fails with `ReplyFull` if the request has already prepared many bytes, and can then be sent again.
    Prepare(Anchor),
    /// Stores the decision that commits all intents of the transaction. The key is its anchor.
    Decide {
        /// See [`Anchor::resets`].
        resets: u32,
        /// The ranges that have its intents.
        ranges: Vec<RangeId>,
    },
    /// Like [`Step::Commit`] after the decision. It needs no hold, and succeeds if the intent has been applied already.
    Apply,
    /// Acquires the hold for a command that repeats its plain reads, and writes nothing. Removals ignore this hold, as they ignore
    /// those reads. The outcome is a miss.
    HoldToReread,
}

impl Step<'_> {
    /// Returns whether the step makes the staged write visible.
    pub const fn is_commit(&self) -> bool {
        matches!(self, Self::Commit | Self::Apply)
    }
}

#[cfg(test)]
mod tests {
    use proptest::{collection::vec, prelude::*};

    use super::*;

    proptest! {
        #[test]
        fn packed_commands_come_back_and_other_bytes_do_no_harm(
            commands in vec(vec(vec(any::<u8>(), 0..200), 0..4), 0..4),
            noise: Vec<u8>,
        ) {
            let mut packed = Vec::new();
            commands.iter().for_each(|args| append_command(&mut packed, "name", args));
            let (mut rest, mut args) = (&packed[..], Vec::new());
            for expected in &commands {
                prop_assert_eq!(take_command(&mut rest, &mut args), Some(&b"name"[..]));
                prop_assert_eq!(&args, expected);
            }
            prop_assert!(rest.is_empty());
            prop_assert!(take_command(&mut &noise[..], &mut args).is_none() || args.len() < noise.len());
        }
    }
}
