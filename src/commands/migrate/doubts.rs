//! Collects *doubts*: reasons why the migration may have missed some of the source's keys.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::{
    cli::{Doubt, word},
    failure::Failure,
    terminal::print_note,
};

/// The doubts of one migration: reasons why it may have missed keys. A doubt does not stop the copy, but fails the
/// command unless `--accept` names its kind.
#[derive(Debug)]
pub(super) struct Doubts {
    accepted: Vec<Doubt>,
    found: BTreeSet<(Doubt, String)>,
}

impl Doubts {
    pub(super) fn new(accepted: &[Doubt]) -> Self {
        Self { accepted: accepted.to_vec(), found: BTreeSet::new() }
    }

    /// Records a reason why keys may have been missed. It is printed at once, so that the user can interrupt a long
    /// copy.
    pub(super) fn add(&mut self, kind: Doubt, reason: impl Into<String>) {
        let reason = reason.into();
        if self.found.insert((kind, reason.clone())) {
            print_note(&format!("warning: {reason}"));
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.found.is_empty()
    }

    pub(super) fn reasons(&self) -> impl Iterator<Item = &String> {
        self.found.iter().map(|(_, reason)| reason)
    }

    /// Fails if keys may have been missed for a reason that the user has not allowed with `--accept`.
    pub(super) fn check(&self) -> Result<(), Failure> {
        let open: Vec<_> = self.found.iter().filter(|(kind, _)| !self.accepted.contains(kind)).collect();
        if open.is_empty() {
            return Ok(());
        }
        let reasons: String = open.iter().map(|(_, reason)| format!("\n  {reason}")).collect();
        let mut kinds: Vec<_> = open.iter().map(|(kind, _)| word(kind)).collect();
        kinds.dedup();
        Err(Failure::failed(format!(
            "keys may be missing:{reasons}\nRemove the cause and run the command again, or accept this with --accept {}",
            kinds.join(",")
        )))
    }

    pub(super) fn to_json(&self) -> Value {
        let describe = |(kind, reason): &(Doubt, String)| json!({"kind": word(kind), "reason": reason, "accepted": self.accepted.contains(kind)});
        self.found.iter().map(describe).collect()
    }
}
