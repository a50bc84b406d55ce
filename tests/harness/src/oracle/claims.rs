//! Checks keys that several clients race to create with `if_absent`, each writing a unique token. Only one client may
//! win.

use std::collections::{BTreeMap, HashSet};

use super::violation::{Violation, Wrong};

/// The state of all contested keys, by key number.
#[derive(Debug, Default)]
pub struct Claims {
    claims: BTreeMap<u32, Claim>,
    next_token: u32,
}

#[derive(Debug, Default)]
struct Claim {
    /// The tokens of attempts that have begun and were not rejected.
    possible: HashSet<u32>,
    /// The tokens of attempts that were rejected with a conflict or `not_applied`.
    refused: HashSet<u32>,
    /// The token whose attempt was acknowledged.
    winner: Option<u32>,
    /// The token that a read returned.
    seen: Option<u32>,
    /// Whether an attempt was rejected with a conflict.
    is_contested: bool,
}

impl Claim {
    fn holder(&self) -> Option<u32> {
        self.winner.or(self.seen)
    }

    /// Checks that if an attempt was rejected with a conflict, some other attempt can have won.
    fn check_contest(&self) -> Result<(), Violation> {
        if self.is_contested && self.possible.is_empty() {
            return Err(Violation::new(Wrong::NeverWritten, "", "a conflict, though nobody can have been first"));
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
pub struct ClaimTicket {
    /// The number of the key.
    pub key: u32,
    /// Whether the key was known to have a value when the read began.
    is_taken: bool,
}

impl Claims {
    /// Records the start of an attempt and returns its token.
    pub fn begin(&mut self, key: u32) -> u32 {
        self.next_token += 1;
        self.claims.entry(key).or_default().possible.insert(self.next_token);
        self.next_token
    }

    /// Records the outcome of an attempt.
    ///
    /// # Errors
    /// Returns a violation if the outcome contradicts earlier responses.
    pub fn end(&mut self, key: u32, token: u32, attempt: Attempt) -> Result<(), Violation> {
        let claim = self.claims.entry(key).or_default();
        match attempt {
            Attempt::Won => {
                if let Some(other) = claim.holder().filter(|other| *other != token) {
                    return Err(Violation::new(Wrong::WonTwice, "", format!("tokens {other} and {token} were first")));
                }
                claim.winner = Some(token);
            }
            Attempt::Conflict => {
                claim.possible.remove(&token);
                claim.refused.insert(token);
                claim.is_contested = true;
                claim.check_contest()?;
                if claim.holder() == Some(token) {
                    return Err(Violation::new(Wrong::Refused, "", format!("token {token} was seen, then refused")));
                }
            }
            Attempt::NotApplied => {
                claim.possible.remove(&token);
                claim.refused.insert(token);
                claim.check_contest()?;
            }
            Attempt::Unknown => {}
        }
        Ok(())
    }

    /// Records the start of a read.
    pub fn begin_read(&self, key: u32) -> ClaimTicket {
        ClaimTicket { key, is_taken: self.claims.get(&key).is_some_and(|claim| claim.holder().is_some()) }
    }

    /// Records the token that a read returned, or `None` for a miss.
    ///
    /// # Errors
    /// Returns a violation if the read contradicts earlier responses.
    pub fn end_read(&mut self, ticket: ClaimTicket, value: Option<u32>) -> Result<(), Violation> {
        let claim = self.claims.entry(ticket.key).or_default();
        let Some(token) = value else {
            let detail = || format!("a miss; token {:?} must be there", claim.holder());
            return if ticket.is_taken { Err(Violation::new(Wrong::Lost, "", detail())) } else { Ok(()) };
        };
        if claim.refused.contains(&token) {
            return Err(Violation::new(Wrong::Refused, "", format!("token {token} was refused")));
        }
        if !claim.possible.contains(&token) {
            return Err(Violation::new(Wrong::NeverWritten, "", format!("nobody wrote token {token}")));
        }
        if let Some(other) = claim.holder().filter(|other| *other != token) {
            return Err(Violation::new(Wrong::WonTwice, "", format!("token {token}, after {other} was first")));
        }
        claim.seen = Some(token);
        Ok(())
    }

    /// Returns the keys that have been used so far.
    pub fn keys(&self) -> impl Iterator<Item = u32> + '_ {
        self.claims.keys().copied()
    }

    /// Forgets all keys, after all replicas have been lost. They are not read back afterwards.
    pub fn reset(&mut self) {
        self.claims.clear();
    }
}
