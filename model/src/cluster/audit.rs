//! What administrators did, as the cluster remembers it: in the replicated state, so that an entry is there exactly when its
//! change is, and survives whatever the change survives. Bounded in entries and in the length of every text.

use std::{
    cell::Cell,
    cmp::Reverse,
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

use serde::{Deserialize, Deserializer, Serialize, de::Error};

use super::command::Command;

/// Most changes that are remembered.
pub const AUDIT_CHANGES_MAX: usize = 1_000;
/// The most clears and changes of keyspace notifications that are kept. They have their own list, because they need only the `write` scope,
/// and a tenant must not be able to push the administrators' changes out of the log.
pub const AUDIT_CLEARS_MAX: usize = 200;
/// Longest text in an entry, in bytes; the rest is cut off.
pub const AUDIT_TEXT_BYTES_MAX: usize = 256;

/// Who made a call, by the word of the router that took it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Caller {
    /// A key, a token or an address.
    pub who: String,
    /// The request's id, which its answer and the access log name too.
    pub request_id: String,
    /// When the router took it, in milliseconds since 1970.
    pub at_ms: u64,
}

/// A command that is not audited itself: reading one from bytes goes no deeper than that, whatever the bytes say.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct PlainCommand(Box<Command>);

/// A field before and after a change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FieldChange {
    /// Its name, as the API has it.
    pub field: String,
    /// Its value before; `None`: there was nothing that had it.
    pub before: Option<String>,
    /// Its value afterwards.
    pub after: Option<String>,
}

/// One thing that was done, or refused by the rule book.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditEntry {
    /// Its place in the cluster's log: names the entry, and orders all of them.
    pub index: u64,
    /// Who did it.
    pub caller: Caller,
    /// What, as a word: `config.change`.
    pub action: String,
    /// To what: a namespace, a node, a key.
    pub subject: String,
    /// What is different since.
    pub changes: Vec<FieldChange>,
    /// Why it was refused; `None`: it was done.
    pub refusal: Option<String>,
}

/// The newest entries, ascending by index in each list.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditLog {
    changes: VecDeque<Arc<AuditEntry>>,
    clears: VecDeque<Arc<AuditEntry>>,
}

impl Command {
    /// This command as one that `caller` gave.
    pub fn audited(self, caller: Caller) -> Self {
        Self::Audited { caller, command: PlainCommand::new(self) }
    }

    /// What is to be done, whoever gave the command.
    pub fn plain(&self) -> &Self {
        match self {
            Self::Audited { command, .. } => command.get(),
            plain => plain,
        }
    }
}

impl PlainCommand {
    /// `command` without what made it audited.
    pub fn new(command: Command) -> Self {
        match command {
            Command::Audited { command, .. } => command,
            plain => Self(Box::new(plain)),
        }
    }

    /// The command.
    pub const fn get(&self) -> &Command {
        &self.0
    }

    /// The command itself.
    pub fn into_inner(self) -> Command {
        *self.0
    }
}

impl<'de> Deserialize<'de> for PlainCommand {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        thread_local!(static IS_INSIDE: Cell<bool> = const { Cell::new(false) });
        if IS_INSIDE.replace(true) {
            return Err(D::Error::custom("an audited command within an audited command"));
        }
        let command = Command::deserialize(deserializer);
        IS_INSIDE.set(false);
        command.map(|command| Self(Box::new(command)))
    }
}

impl AuditLog {
    /// Adds the newest entry.
    pub(super) fn note(&mut self, entry: AuditEntry, is_clear: bool) {
        let (list, max) = match is_clear {
            true => (&mut self.clears, AUDIT_CLEARS_MAX),
            false => (&mut self.changes, AUDIT_CHANGES_MAX),
        };
        while list.len() >= max {
            list.pop_front();
        }
        list.push_back(Arc::new(entry));
    }

    /// Adds the newest entry of an action that needs no `admin` scope. If that list is full, the caller with the most entries loses its oldest
    /// one, so that a busy caller cannot erase what the others did.
    pub(super) fn note_tenant_action(&mut self, entry: AuditEntry) {
        self.clears.push_back(Arc::new(entry));
        if self.clears.len() <= AUDIT_CLEARS_MAX {
            return;
        }
        // Each caller's number of entries, and the position of its oldest one, which breaks ties.
        let mut callers = BTreeMap::new();
        for (at, entry) in self.clears.iter().enumerate() {
            callers.entry(&entry.caller.who).or_insert((0, Reverse(at))).0 += 1;
        }
        if let Some((_, Reverse(oldest))) = callers.into_values().max() {
            self.clears.remove(oldest);
        }
    }

    /// At most `max` entries below the index `before`, the newest first.
    pub fn page(&self, before: u64, max: usize) -> Vec<Arc<AuditEntry>> {
        let older = |list: &'_ VecDeque<Arc<AuditEntry>>| {
            list.iter().rev().filter(|entry| entry.index < before).take(max).cloned().collect::<Vec<_>>()
        };
        let mut page = [older(&self.changes), older(&self.clears)].concat();
        page.sort_by_key(|entry| Reverse(entry.index));
        page.truncate(max);
        page
    }

    /// How many entries there are.
    pub fn len(&self) -> usize {
        self.changes.len() + self.clears.len()
    }

    /// True when nothing was done yet.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::{decode, encode};

    fn entry(index: u64) -> AuditEntry {
        let (action, subject) = ("a".into(), "s".into());
        AuditEntry { index, caller: Caller::default(), action, subject, changes: Vec::new(), refusal: None }
    }

    #[test]
    fn clears_push_no_change_out_and_pages_hold_both_newest_first() {
        let mut log = AuditLog::default();
        log.note(entry(1), false);
        (2..=5_000).for_each(|index| log.note(entry(index), true));
        log.note(entry(5_001), false);
        assert_eq!(log.len(), AUDIT_CLEARS_MAX + 2);
        let indexes = |before, max| log.page(before, max).iter().map(|entry| entry.index).collect::<Vec<_>>();
        assert_eq!(indexes(u64::MAX, 3), [5_001, 5_000, 4_999]);
        assert_eq!(indexes(4_999, 2), [4_998, 4_997]);
        assert_eq!(indexes(4_802, 5), [4_801, 1]);
        (6_000..8_000).for_each(|index| log.note(entry(index), false));
        assert_eq!(log.len(), AUDIT_CLEARS_MAX + AUDIT_CHANGES_MAX);
    }

    #[test]
    fn nesting_in_bytes_is_refused_however_deep() {
        let caller = Caller::default;
        let audited = |command| Command::Audited { caller: caller(), command };
        let one = audited(PlainCommand::new(Command::CancelMoves));
        let bytes = encode(&one).unwrap();
        assert_eq!(decode::<Command>(&bytes).unwrap(), one);
        assert_eq!(PlainCommand::new(one.clone()).get(), &Command::CancelMoves);
        let two = encode(&audited(PlainCommand(Box::new(one)))).unwrap();
        let head = &two[..two.len() - bytes.len()];
        assert!(decode::<Command>(&two).is_err());
        assert!(decode::<Command>(&[head.repeat(100_000), bytes.clone()].concat()).is_err());
        assert!(decode::<Command>(&bytes).is_ok(), "a refusal leaves nothing behind");
    }
}
