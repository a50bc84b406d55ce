//! Checks registers, which are keys with one writer at a time. A register's writes are numbered, and no read may return
//! a write older than the newest one that is known to have taken effect.

use std::collections::HashMap;

use super::violation::{Outcome, Violation, ViolationKind};

/// Every fifth write of a key is a delete. The pattern is fixed, so that the kind of each write need not be stored.
const DELETE_EVERY: u32 = 5;

/// The kind of a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Stores a value that contains the write's number.
    Set,
    /// Deletes the key.
    Delete,
}

/// Returns the kind of a key's write number `n`. Writes are numbered from 1.
pub fn kind_of(n: u32) -> Kind {
    if n.is_multiple_of(DELETE_EVERY) { Kind::Delete } else { Kind::Set }
}

/// The state of all registers, by number.
#[derive(Debug, Default)]
pub struct Registers {
    keys: Vec<Register>,
    /// The unacknowledged writes of each key that has any. They are rare, so they are kept outside [`Register`].
    unacknowledged: HashMap<u32, Unacknowledged>,
    /// Whether the cache evicts items, in which case any miss is valid.
    evicts: bool,
    /// A logical clock that ticks whenever an operation begins or ends.
    now: u64,
}

/// The state of one register. It is kept small, because a load can have hundreds of thousands.
#[derive(Clone, Copy, Debug, Default)]
struct Register {
    /// The number of the last write that began.
    issued: u32,
    /// The number of the last acknowledged write.
    acked: u32,
    /// The highest write number that a read has returned, not counting writes with an unknown outcome.
    seen: u32,
    /// Whether a write is in flight.
    is_busy: bool,
    /// Whether all writes up to `acked` were lost with their replicas. A read may then return only a miss or a newer
    /// write.
    is_reset: bool,
}

impl Register {
    fn floor(&self) -> u32 {
        self.acked.max(self.seen)
    }
}

#[derive(Debug, Default)]
struct Unacknowledged {
    /// The writes with an unknown outcome, whether or not a read has returned them.
    unknown: Vec<UnknownWrite>,
    /// The numbers of the writes that certainly had no effect.
    rejected: Vec<u32>,
}

/// A write with an unknown outcome. It may take effect once, at any later time, or never.
#[derive(Clone, Copy, Debug)]
struct UnknownWrite {
    n: u32,
    /// The end time of the first read that returned this write.
    seen: Option<u64>,
    /// The time from which this write is known to have been overwritten.
    overwritten_at: Option<u64>,
}

impl Unacknowledged {
    fn unknown_mut(&mut self, n: u32) -> Option<&mut UnknownWrite> {
        self.unknown.iter_mut().find(|unknown| unknown.n == n)
    }

    fn is_special(&self, n: u32) -> bool {
        self.rejected.contains(&n) || self.unknown.iter().any(|unknown| unknown.n == n)
    }
}

/// A write that is in flight.
#[derive(Clone, Copy, Debug)]
pub struct WriteTicket {
    /// The number of the register.
    pub key: u32,
    /// The write's number within its register.
    pub n: u32,
    /// Whether the write is a set or a delete.
    pub kind: Kind,
    began: u64,
}

/// A read that is in flight, with the register's state at the time it began.
#[derive(Clone, Copy, Debug)]
pub struct ReadTicket {
    /// The number of the register.
    pub key: u32,
    began: u64,
    then: Register,
}

/// The result of a read of a register.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Seen {
    /// The value of the write with this number.
    Value(u32),
    /// A miss.
    Miss,
    /// A value or response that does not belong to this key.
    Foreign(String),
}

impl Registers {
    /// Creates the state for `keys` registers that have never been written.
    pub fn new(keys: usize) -> Self {
        Self { keys: vec![Register::default(); keys], ..Self::default() }
    }

    /// Sets whether the cache evicts items, in which case any miss is valid.
    pub fn evicting(mut self, evicts: bool) -> Self {
        self.evicts = evicts;
        self
    }

    /// Returns the number of registers.
    pub(super) fn len(&self) -> usize {
        self.keys.len()
    }

    /// Begins the next write of a key. Returns `None` if another write of the key is in flight.
    pub fn begin_write(&mut self, key: u32) -> Option<WriteTicket> {
        self.now += 1;
        let register = &mut self.keys[key as usize];
        if register.is_busy {
            return None;
        }
        register.is_busy = true;
        register.issued += 1;
        Some(WriteTicket { key, n: register.issued, kind: kind_of(register.issued), began: self.now })
    }

    /// Records the outcome of a write.
    pub fn end_write(&mut self, write: WriteTicket, outcome: Outcome) {
        self.now += 1;
        let now = self.now;
        let register = &mut self.keys[write.key as usize];
        register.is_busy = false;
        // A write that a read has returned took effect, even if its own outcome is unknown.
        if outcome == Outcome::Done || (outcome == Outcome::Unknown && register.seen == write.n) {
            register.acked = write.n;
            register.is_reset = false;
            if let Some(writes) = self.unacknowledged.get_mut(&write.key) {
                let before = |unknown: &&mut UnknownWrite| unknown.seen.is_some_and(|seen| seen < write.began);
                writes
                    .unknown
                    .iter_mut()
                    .filter(before)
                    .for_each(|unknown| _ = unknown.overwritten_at.get_or_insert(now));
            }
            return;
        }
        let writes = self.unacknowledged.entry(write.key).or_default();
        match outcome {
            Outcome::NotApplied => writes.rejected.push(write.n),
            _ => writes.unknown.push(UnknownWrite { n: write.n, seen: None, overwritten_at: None }),
        }
    }

    /// Records the start of a read.
    pub fn begin_read(&mut self, key: u32) -> ReadTicket {
        self.now += 1;
        ReadTicket { key, began: self.now, then: self.keys[key as usize] }
    }

    /// Checks the result of a read, and records it for checking later reads.
    ///
    /// # Errors
    /// Returns the violation, with its `key` left empty.
    pub fn end_read(&mut self, read: &ReadTicket, seen: &Seen) -> Result<(), Violation> {
        self.now += 1;
        match seen {
            Seen::Value(n) => self.saw_value(read, *n),
            Seen::Miss => self.saw_miss(read),
            Seen::Foreign(what) => Err(Violation::new(ViolationKind::NeverWritten, "", what.clone())),
        }
    }

    fn saw_value(&mut self, read: &ReadTicket, n: u32) -> Result<(), Violation> {
        let register = self.keys[read.key as usize];
        if n == 0 || n > register.issued || kind_of(n) == Kind::Delete {
            let detail = format!("value {n}, the last write is {}", register.issued);
            return Err(Violation::new(ViolationKind::NeverWritten, "", detail));
        }
        let now = self.now;
        if let Some(writes) = self.unacknowledged.get_mut(&read.key) {
            if writes.rejected.contains(&n) {
                return Err(Violation::new(
                    ViolationKind::Refused,
                    "",
                    format!("value {n} was answered with not_applied"),
                ));
            }
            let is_unknown = match writes.unknown_mut(n) {
                Some(unknown) if unknown.overwritten_at.is_some_and(|overwritten_at| overwritten_at < read.began) => {
                    return Err(Violation::new(
                        ViolationKind::WentBack,
                        "",
                        format!("value {n} was seen to be overwritten"),
                    ));
                }
                Some(unknown) => {
                    unknown.seen.get_or_insert(now);
                    true
                }
                None => false,
            };
            mark_overwritten(writes, read.began, n, now);
            if is_unknown {
                self.settle(read.key, n);
                return Ok(());
            }
        }
        check_floor(&read.then, n)?;
        let register = &mut self.keys[read.key as usize];
        register.seen = register.seen.max(n);
        Ok(())
    }

    /// Called when a read has observed write `n`, whose outcome was unknown. Treats that write as acknowledged, unless
    /// another write of the key may still take effect after it.
    fn settle(&mut self, key: u32, n: u32) {
        let register = &mut self.keys[key as usize];
        let Some(writes) = self.unacknowledged.get_mut(&key) else { return };
        let is_last = n == register.issued
            && writes.unknown.iter().all(|unknown| unknown.n == n || unknown.overwritten_at.is_some());
        if is_last {
            writes.unknown.retain(|unknown| unknown.n != n);
            (register.acked, register.is_reset) = (n, false);
        }
    }

    fn saw_miss(&mut self, read: &ReadTicket) -> Result<(), Violation> {
        let (register, then) = (self.keys[read.key as usize], read.then);
        let now = self.now;
        let writes = self.unacknowledged.get_mut(&read.key);
        let is_removed_late = writes.as_ref().is_some_and(|writes| {
            let may_act = |unknown: &UnknownWrite| {
                kind_of(unknown.n) == Kind::Delete && unknown.overwritten_at.is_none_or(|at| at > read.began)
            };
            writes.unknown.iter().any(may_act)
        });
        let is_ordinary = |n: u32| writes.as_ref().is_none_or(|writes| !writes.is_special(n));
        let floor = then.floor();
        let removal = (floor.max(1)..=register.issued).find(|n| kind_of(*n) == Kind::Delete && is_ordinary(*n));
        let is_empty = floor == 0 || (then.is_reset && then.seen <= then.acked);
        if let Some(writes) = writes {
            mark_overwritten(writes, read.began, 0, now);
        }
        match removal {
            // Record delete `n` as observed only if the miss has no other explanation: another delete with an unknown
            // outcome, a key that was empty anyway, or an eviction.
            Some(n) if !is_removed_late && !is_empty && !self.evicts => {
                let register = &mut self.keys[read.key as usize];
                register.seen = register.seen.max(n);
                Ok(())
            }
            Some(_) => Ok(()),
            None if is_removed_late || is_empty || self.evicts => Ok(()),
            None => {
                let detail = format!("a miss; write {floor} must be there, the last is {}", register.issued);
                Err(Violation::new(ViolationKind::Lost, "", detail))
            }
        }
    }

    /// Records that all replicas were lost. No earlier value may be read again.
    pub fn reset(&mut self) {
        self.unacknowledged.clear();
        for register in &mut self.keys {
            assert!(!register.is_busy, "only a cluster at rest can be reset");
            register.acked = register.issued;
            register.is_reset = true;
        }
    }

    /// Returns the number of writes with an unknown outcome.
    pub fn unknown(&self) -> usize {
        self.unacknowledged.values().map(|writes| writes.unknown.len()).sum()
    }

    /// Returns the size of one register's state, in bytes.
    pub const fn bytes_per_key() -> usize {
        size_of::<Register>()
    }
}

/// Records that writes with an unknown outcome have been overwritten. That is certain for a write if an earlier read
/// returned it before this read `began`, and this read returned something else.
fn mark_overwritten(writes: &mut Unacknowledged, began: u64, returned: u32, now: u64) {
    for unknown in &mut writes.unknown {
        if unknown.n != returned && unknown.seen.is_some_and(|seen| seen < began) {
            unknown.overwritten_at.get_or_insert(now);
        }
    }
}

/// Checks that a read may return write `n`, given the register's state `then` at the start of the read.
fn check_floor(then: &Register, n: u32) -> Result<(), Violation> {
    let is_gone = then.is_reset && n <= then.acked;
    if n >= then.floor() && !is_gone {
        return Ok(());
    }
    let detail = format!("value {n}; acknowledged was {}, seen {}", then.acked, then.seen);
    let wrong = if is_gone || kind_of(then.floor()) == Kind::Delete {
        ViolationKind::Resurrected
    } else if n < then.acked {
        ViolationKind::Stale
    } else {
        ViolationKind::WentBack
    };
    Err(Violation::new(wrong, "", detail))
}
