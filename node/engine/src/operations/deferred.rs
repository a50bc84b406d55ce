//! Keeps the operations on one key in order when the router has to send one of them again, or has to run it itself.

use ringhold_model::wire::Fault;

use crate::table::Outcome;

/// The keys of a request whose later operations must not be executed, because they would overtake an earlier one.
#[derive(Debug, Default)]
pub struct Deferred(Vec<(u64, Fault)>);

impl Deferred {
    /// The fault that the next operation on this key gets, if it must not be executed.
    #[inline]
    pub fn behind(&self, hash: u64) -> Option<Fault> {
        self.0.iter().find(|(deferred, _)| *deferred == hash).map(|(_, fault)| fault.clone())
    }

    /// Notes the outcome of an operation.
    #[inline]
    pub fn note(&mut self, hash: u64, outcome: &Outcome) {
        self.0.extend(Self::fault_behind(outcome).map(|fault| (hash, fault)));
    }

    /// The fault for later operations on the key of an operation with this outcome. `None`: they may be executed.
    #[inline]
    pub fn fault_behind(outcome: &Outcome) -> Option<Fault> {
        match outcome {
            // The router treats all operations of the key alike: they wait together, or it runs them all.
            Outcome::Failed(fault) if *fault == Fault::Held || fault.is_declined() => Some(fault.clone()),
            Outcome::Failed(fault) if fault.is_retryable() => Some(Fault::Busy),
            _ => None,
        }
    }
}
