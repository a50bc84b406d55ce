//! Checks keys that several clients race to create with `if_absent`, each writing a unique token. Only one client may
//! win.

use std::collections::{BTreeMap, HashSet};

use super::violation::{Violation, ViolationKind};

/// The state of all contested keys, by key number.
#[derive(Debug, Default)]
pub struct Races {
    races: BTreeMap<u32, Race>,
    next_token: u32,
}

#[derive(Debug, Default)]
struct Race {
    /// The unique values (tokens) of the `if_absent` writes that have begun and were not rejected. The key may hold any
    /// one of them.
    possible: HashSet<u32>,
    /// The unique values (tokens) of the `if_absent` writes that were rejected with a conflict or `not_applied`. No
    /// read may return them.
    refused: HashSet<u32>,
    /// The unique value (token) of the `if_absent` write that was acknowledged as having created the key.
    winner: Option<u32>,
    /// The unique value (token) that a read of the key has returned. Later reads must return the same one.
    seen: Option<u32>,
    /// Whether an attempt was rejected with a conflict.
    is_contested: bool,
}

impl Race {
    fn holder(&self) -> Option<u32> {
        self.winner.or(self.seen)
    }

    /// Checks that a conflict has an explanation: if a write was rejected because the key existed, there must be
    /// another write that may have created it.
    fn check_contest(&self) -> Result<(), Violation> {
        if self.is_contested && self.possible.is_empty() {
            return Err(Violation::new(
                ViolationKind::NeverWritten,
                "",
                "a conflict, though nobody can have been first",
            ));
        }
        Ok(())
    }
}

/// The outcome of an `if_absent` write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Attempt {
    /// The write created the key.
    Won,
    /// The key already existed.
    Conflict,
    /// The write certainly had no effect.
    NotApplied,
    /// The write may or may not have taken effect.
    Unknown,
}

/// A read of a contested key that is in flight.
#[derive(Clone, Copy, Debug)]
pub struct RaceTicket {
    /// The number of the key.
    pub key: u32,
    /// Whether the key was known to have a value when the read began.
    is_taken: bool,
}

impl Races {
    /// Records the start of an `if_absent` write, and returns the unique value (token) that it must store.
    pub fn begin(&mut self, key: u32) -> u32 {
        self.next_token += 1;
        self.races.entry(key).or_default().possible.insert(self.next_token);
        self.next_token
    }

    /// Records the outcome of an attempt.
    ///
    /// # Errors
    /// Returns a violation if the outcome contradicts earlier responses.
    pub fn end(&mut self, key: u32, token: u32, attempt: Attempt) -> Result<(), Violation> {
        let race = self.races.entry(key).or_default();
        match attempt {
            Attempt::Won => {
                if let Some(other) = race.holder().filter(|other| *other != token) {
                    return Err(Violation::new(
                        ViolationKind::WonTwice,
                        "",
                        format!("tokens {other} and {token} were first"),
                    ));
                }
                race.winner = Some(token);
            }
            Attempt::Conflict => {
                race.possible.remove(&token);
                race.refused.insert(token);
                race.is_contested = true;
                race.check_contest()?;
                if race.holder() == Some(token) {
                    return Err(Violation::new(
                        ViolationKind::Refused,
                        "",
                        format!("token {token} was seen, then refused"),
                    ));
                }
            }
            Attempt::NotApplied => {
                race.possible.remove(&token);
                race.refused.insert(token);
                race.check_contest()?;
            }
            Attempt::Unknown => {}
        }
        Ok(())
    }

    /// Records the start of a read.
    pub fn begin_read(&self, key: u32) -> RaceTicket {
        RaceTicket { key, is_taken: self.races.get(&key).is_some_and(|race| race.holder().is_some()) }
    }

    /// Records the token that a read returned, or `None` for a miss.
    ///
    /// # Errors
    /// Returns a violation if the read contradicts earlier responses.
    pub fn end_read(&mut self, ticket: RaceTicket, value: Option<u32>) -> Result<(), Violation> {
        let race = self.races.entry(ticket.key).or_default();
        let Some(token) = value else {
            let detail = || format!("a miss; token {:?} must be there", race.holder());
            return if ticket.is_taken { Err(Violation::new(ViolationKind::Lost, "", detail())) } else { Ok(()) };
        };
        if race.refused.contains(&token) {
            return Err(Violation::new(ViolationKind::Refused, "", format!("token {token} was refused")));
        }
        if !race.possible.contains(&token) {
            return Err(Violation::new(ViolationKind::NeverWritten, "", format!("nobody wrote token {token}")));
        }
        if let Some(other) = race.holder().filter(|other| *other != token) {
            return Err(Violation::new(ViolationKind::WonTwice, "", format!("token {token}, after {other} was first")));
        }
        race.seen = Some(token);
        Ok(())
    }

    /// Returns the keys that have been used so far.
    pub fn keys(&self) -> impl Iterator<Item = u32> + '_ {
        self.races.keys().copied()
    }

    /// Forgets all keys, after all replicas have been lost. They are not read back afterwards.
    pub fn reset(&mut self) {
        self.races.clear();
    }
}
