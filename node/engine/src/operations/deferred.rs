//! Keeps the operations on one key in order when the router has to retry one of them, or has to run it itself.

use ringhold_model::wire::Fault;

use crate::table::Outcome;

/// The keys of a request whose later operations must not be executed, because they would overtake an earlier one.
#[derive(Debug, Default)]
pub struct Deferred(Vec<(u64, Fault)>);

impl Deferred {
    /// Returns the fault with which the next operation on this key must fail, if the key is deferred.
    #[inline]
    pub fn behind(&self, hash: u64) -> Option<Fault> {
        self.0.iter().find(|(deferred, _)| *deferred == hash).map(|(_, fault)| fault.clone())
    }

    /// Records an operation's outcome, and defers its key if the router will retry or run the operation.
    #[inline]
    pub fn note(&mut self, hash: u64, outcome: &Outcome) {
        self.0.extend(Self::fault_behind(outcome).map(|fault| (hash, fault)));
    }

    /// Returns the fault for the operations that follow one with this outcome on the same key, or `None` if they may be
    /// executed.
    #[inline]
    pub fn fault_behind(outcome: &Outcome) -> Option<Fault> {
        match outcome {
            // Fail the key's later operations with the same fault, so that the router handles them together with this
            // one: they all wait for the hold, or the router runs them all itself.
            Outcome::Failed(fault) if *fault == Fault::Held || fault.is_declined() => Some(fault.clone()),
            Outcome::Failed(fault) if fault.is_retryable() => Some(Fault::Busy),
            _ => None,
        }
    }
}
