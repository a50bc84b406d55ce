//! The audit log of administrative actions.
//!
//! The log is part of the replicated state, so an entry is committed atomically with its change and is equally durable.
//! The number of entries and the length of their strings are limited.

use std::{cell::Cell, cmp::Reverse, collections::VecDeque, sync::Arc};

use serde::{Deserialize, Deserializer, Serialize, de::Error};

use super::{command::Command, configuration::Guard};

/// The maximum number of administrative changes that the audit log keeps.
pub const AUDIT_CHANGES_MAX: usize = 1_000;
/// The maximum number of tenant actions that the audit log keeps. These are clears and
/// changes to keyspace notifications. They need only the `write` scope, so they are kept in a separate list, where they
/// cannot push out the administrators' changes.
pub const AUDIT_CLEARS_MAX: usize = 200;
/// The maximum length of a string in an audit entry, in bytes. Longer strings are truncated.
pub const AUDIT_TEXT_BYTES_MAX: usize = 256;

/// The origin of an audited request, as reported by the router that received it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Caller {
    /// The caller's identity: an API key, a token or a network address.
    pub who: String,
    /// The request id, which also appears in the response and in the access log.
    pub request_id: String,
    /// The Unix time in milliseconds at which the router received the request.
    pub at_ms: u64,
}

/// A command that is not [`Command::Audited`]. Deserialization rejects nested audited commands, so malformed input
/// cannot cause unbounded recursion.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct PlainCommand(Box<Command>);

/// The value of one field before and after a change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FieldChange {
    /// The field's name in the REST API.
    pub field: String,
    /// The old value, or `None` if the field did not exist.
    pub before: Option<String>,
    /// The new value, or `None` if the field no longer exists.
    pub after: Option<String>,
}

/// One administrative action that the state machine applied or rejected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditEntry {
    /// The action's Raft log index, which identifies and orders the entries.
    pub index: u64,
    /// The origin of the request.
    pub caller: Caller,
    /// The name of the action, such as `config.change`.
    pub action: String,
    /// The target of the action, such as a namespace, a node or an API key.
    pub subject: String,
    /// The fields that the action changed.
    pub changes: Vec<FieldChange>,
    /// The reason why the action was rejected, or `None` if it was applied.
    pub refusal: Option<String>,
}

/// The most recent audit entries. Administrative changes and tenant actions such as clears are kept in separate lists,
/// each sorted by log index.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditLog {
    changes: VecDeque<Arc<AuditEntry>>,
    clears: VecDeque<Arc<AuditEntry>>,
}

impl Command {
    /// Wraps this command so that the audit log records it under `caller`.
    pub fn audited(self, caller: Caller) -> Self {
        Self::Audited { caller, command: PlainCommand::new(self) }
    }

    /// Makes this command depend on `guard`. It keeps its caller, if it has one.
    pub fn guarded(self, guard: Guard) -> Self {
        match self {
            Self::Audited { caller, command } | Self::Guarded { caller, command, .. } => {
                Self::Guarded { caller, guard, command }
            }
            plain => Self::Guarded { caller: Caller::default(), guard, command: PlainCommand::new(plain) },
        }
    }

    /// Returns the command without its [`Command::Audited`] or [`Command::Guarded`] wrapper, if it has one.
    pub fn plain(&self) -> &Self {
        match self {
            Self::Audited { command, .. } | Self::Guarded { command, .. } => command.get(),
            plain => plain,
        }
    }
}

impl PlainCommand {
    /// Wraps `command`, first removing its wrapper if it has one.
    pub fn new(command: Command) -> Self {
        match command {
            Command::Audited { command, .. } | Command::Guarded { command, .. } => command,
            plain => Self(Box::new(plain)),
        }
    }

    /// Returns a reference to the wrapped command.
    pub const fn get(&self) -> &Command {
        &self.0
    }

    /// Returns the wrapped command.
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
    /// Appends an entry to the list of clears or of changes, dropping that list's oldest entry if it is full.
    pub(super) fn append(&mut self, entry: AuditEntry, is_clear: bool) {
        let (list, max) = match is_clear {
            true => (&mut self.clears, AUDIT_CLEARS_MAX),
            false => (&mut self.changes, AUDIT_CHANGES_MAX),
        };
        while list.len() >= max {
            list.pop_front();
        }
        list.push_back(Arc::new(entry));
    }

    /// Appends the entry of a tenant action, such as a clear, to the separate list `clears`. If that list is full, the
    /// caller with the most entries loses its oldest entry, so that a busy caller cannot push out the entries of other
    /// callers.
    pub(super) fn append_tenant_action(&mut self, entry: AuditEntry) {
        self.clears.push_back(Arc::new(entry));
        if self.clears.len() <= AUDIT_CLEARS_MAX {
            return;
        }
        if let Some(oldest) = oldest_of_busiest(self.clears.iter().map(|entry| &*entry.caller.who).enumerate()) {
            self.clears.remove(oldest);
        }
    }

    /// Returns up to `max` entries whose index is below `before`, newest first.
    pub fn page(&self, before: u64, max: usize) -> Vec<Arc<AuditEntry>> {
        let [mut changes, mut clears] =
            [&self.changes, &self.clears].map(|list| list.iter().rev().filter(|entry| entry.index < before).peekable());
        let newest = || match (changes.peek(), clears.peek()) {
            (Some(change), Some(clear)) if clear.index > change.index => clears.next(),
            _ => changes.next().or_else(|| clears.next()),
        };
        std::iter::from_fn(newest).take(max).cloned().collect()
    }

    /// Returns the number of entries.
    pub fn len(&self) -> usize {
        self.changes.len() + self.clears.len()
    }

    /// Returns whether the log has no entries.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

/// Takes the positions and callers of some entries, oldest first, and returns the position of the oldest entry of the
/// caller that has the most. Among callers with equally many, it chooses the one whose first entry is oldest.
pub(super) fn oldest_of_busiest<'a>(entries: impl Iterator<Item = (usize, &'a str)>) -> Option<usize> {
    let mut callers: Vec<(usize, Reverse<usize>, &str)> = Vec::new();
    for (at, caller) in entries {
        match callers.iter_mut().find(|(.., who)| *who == caller) {
            Some((count, ..)) => *count += 1,
            None => callers.push((1, Reverse(at), caller)),
        }
    }
    callers.into_iter().max().map(|(_, Reverse(oldest), _)| oldest)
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
        log.append(entry(1), false);
        (2..=5_000).for_each(|index| log.append(entry(index), true));
        log.append(entry(5_001), false);
        assert_eq!(log.len(), AUDIT_CLEARS_MAX + 2);
        let indexes = |before, max| log.page(before, max).iter().map(|entry| entry.index).collect::<Vec<_>>();
        assert_eq!(indexes(u64::MAX, 3), [5_001, 5_000, 4_999]);
        assert_eq!(indexes(4_999, 2), [4_998, 4_997]);
        assert_eq!(indexes(4_802, 5), [4_801, 1]);
        (6_000..8_000).for_each(|index| log.append(entry(index), false));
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
