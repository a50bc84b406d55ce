//! Checks registers, which are keys with one writer at a time. A register's writes are numbered, and no read may return
//! a write older than the newest one that is known to have taken effect.

use std::collections::HashMap;

use super::violation::{Outcome, Violation, Wrong};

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
    troubled: HashMap<u32, Trouble>,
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
struct Trouble {
    /// The writes with an unknown outcome, whether or not a read has returned them.
    wild: Vec<Wild>,
    /// The numbers of the writes that certainly had no effect.
    void: Vec<u32>,
}

/// A write with an unknown outcome. It may take effect once, at any later time, or never.
#[derive(Clone, Copy, Debug)]
struct Wild {
    n: u32,
    /// The end time of the first read that returned this write.
    seen: Option<u64>,
    /// The time from which this write is known to have been overwritten.
    spent: Option<u64>,
}

impl Trouble {
    fn wild_mut(&mut self, n: u32) -> Option<&mut Wild> {
        self.wild.iter_mut().find(|wild| wild.n == n)
    }

    fn is_special(&self, n: u32) -> bool {
        self.void.contains(&n) || self.wild.iter().any(|wild| wild.n == n)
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
    Nothing,
    /// A value or response that does not belong to this key.
    Strange(String),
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
            if let Some(trouble) = self.troubled.get_mut(&write.key) {
                let before = |wild: &&mut Wild| wild.seen.is_some_and(|seen| seen < write.began);
                trouble.wild.iter_mut().filter(before).for_each(|wild| _ = wild.spent.get_or_insert(now));
            }
            return;
        }
        let trouble = self.troubled.entry(write.key).or_default();
        match outcome {
            Outcome::NotApplied => trouble.void.push(write.n),
            _ => trouble.wild.push(Wild { n: write.n, seen: None, spent: None }),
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
            Seen::Nothing => self.saw_nothing(read),
            Seen::Strange(what) => Err(Violation::new(Wrong::NeverWritten, "", what.clone())),
        }
    }

    fn saw_value(&mut self, read: &ReadTicket, n: u32) -> Result<(), Violation> {
        let register = self.keys[read.key as usize];
        if n == 0 || n > register.issued || kind_of(n) == Kind::Delete {
            let detail = format!("value {n}, the last write is {}", register.issued);
            return Err(Violation::new(Wrong::NeverWritten, "", detail));
        }
        let now = self.now;
        if let Some(trouble) = self.troubled.get_mut(&read.key) {
            if trouble.void.contains(&n) {
                return Err(Violation::new(Wrong::Refused, "", format!("value {n} was answered with not_applied")));
            }
            let is_wild = match trouble.wild_mut(n) {
                Some(wild) if wild.spent.is_some_and(|spent| spent < read.began) => {
                    return Err(Violation::new(Wrong::WentBack, "", format!("value {n} was seen to be overwritten")));
                }
                Some(wild) => {
                    wild.seen.get_or_insert(now);
                    true
                }
                None => false,
            };
            spend_others(trouble, read.began, n, now);
            if is_wild {
                self.settle(read.key, n);
                return Ok(());
            }
        }
        check_floor(&read.then, n)?;
        let register = &mut self.keys[read.key as usize];
        register.seen = register.seen.max(n);
        Ok(())
    }

    /// Treats the observed write `n`, whose outcome was unknown, as acknowledged if no other write can take effect
    /// after it.
    fn settle(&mut self, key: u32, n: u32) {
        let register = &mut self.keys[key as usize];
        let Some(trouble) = self.troubled.get_mut(&key) else { return };
        let is_last = n == register.issued && trouble.wild.iter().all(|wild| wild.n == n || wild.spent.is_some());
        if is_last {
            trouble.wild.retain(|wild| wild.n != n);
            (register.acked, register.is_reset) = (n, false);
        }
    }

    fn saw_nothing(&mut self, read: &ReadTicket) -> Result<(), Violation> {
        let (register, then) = (self.keys[read.key as usize], read.then);
        let now = self.now;
        let trouble = self.troubled.get_mut(&read.key);
        let is_removed_late = trouble.as_ref().is_some_and(|trouble| {
            let may_act = |wild: &Wild| kind_of(wild.n) == Kind::Delete && wild.spent.is_none_or(|at| at > read.began);
            trouble.wild.iter().any(may_act)
        });
        let is_ordinary = |n: u32| trouble.as_ref().is_none_or(|trouble| !trouble.is_special(n));
        let floor = then.floor();
        let removal = (floor.max(1)..=register.issued).find(|n| kind_of(*n) == Kind::Delete && is_ordinary(*n));
        let is_empty = floor == 0 || (then.is_reset && then.seen <= then.acked);
        if let Some(trouble) = trouble {
            spend_others(trouble, read.began, 0, now);
        }
        match removal {
            // The miss proves that delete `n` took effect only if nothing else can explain the miss.
            Some(n) if !is_removed_late && !is_empty && !self.evicts => {
                let register = &mut self.keys[read.key as usize];
                register.seen = register.seen.max(n);
                Ok(())
            }
            Some(_) => Ok(()),
            None if is_removed_late || is_empty || self.evicts => Ok(()),
            None => {
                let detail = format!("a miss; write {floor} must be there, the last is {}", register.issued);
                Err(Violation::new(Wrong::Lost, "", detail))
            }
        }
    }

    /// Records that all replicas were lost. No earlier value may be read again.
    pub fn reset(&mut self) {
        self.troubled.clear();
        for register in &mut self.keys {
            assert!(!register.is_busy, "only a cluster at rest can be reset");
            register.acked = register.issued;
            register.is_reset = true;
        }
    }

    /// Returns the number of writes with an unknown outcome.
    pub fn wild(&self) -> usize {
        self.troubled.values().map(|trouble| trouble.wild.len()).sum()
    }

    /// Returns the size of one register's state, in bytes.
    pub const fn bytes_per_key() -> usize {
        size_of::<Register>()
    }
}

/// Marks as overwritten each unknown write that was observed before this read began, unless this read returned it too.
fn spend_others(trouble: &mut Trouble, began: u64, returned: u32, now: u64) {
    for wild in &mut trouble.wild {
        if wild.n != returned && wild.seen.is_some_and(|seen| seen < began) {
            wild.spent.get_or_insert(now);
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
        Wrong::Resurrected
    } else if n < then.acked {
        Wrong::Stale
    } else {
        Wrong::WentBack
    };
    Err(Violation::new(wrong, "", detail))
}
