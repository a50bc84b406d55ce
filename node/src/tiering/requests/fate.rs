//! Decides whether a newly written row is kept, once the engine has accepted or rejected its stub.

use ringhold_engine::Outcome;
use ringhold_model::wire::Fault;

use super::durability::has_written;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    /// A stub refers to the row, or a later read may still create one for it.
    Keep,
    /// The row is an orphan and must be removed.
    Remove,
}

/// Decides whether a newly written row is kept, and changes `outcome` to `Unknown` if a failed write may still take
/// effect. `has_record` returns whether the key already had a record, in which case the new row has overwritten that
/// record's row.
pub(super) fn fate(outcome: &mut Outcome, has_record: impl Fn() -> bool) -> Fate {
    match outcome {
        _ if has_written(outcome) => Fate::Keep,
        // The row's value was computed from a record that has since been removed. Discard the row, and return `Busy` so
        // that the router retries the write.
        Outcome::Failed(fault @ Fault::NotCommitted) => {
            *fault = Fault::Busy;
            Fate::Remove
        }
        // The engine had no room for the stub, but the old row is already overwritten. Removing the new row would lose
        // the item, so keep it; the next read creates its stub.
        Outcome::Failed(fault @ (Fault::NoRoom | Fault::MakingRoom | Fault::OverQuota(_))) if has_record() => {
            *fault = Fault::Unknown;
            Fate::Keep
        }
        Outcome::Failed(Fault::NoRoom | Fault::MakingRoom | Fault::OverQuota(_)) => Fate::Remove,
        // The primary changed after the row was written but before its stub was committed. Keep the row and report
        // `Unknown`, because the new primary may still find the row and create its stub.
        Outcome::Failed(fault) => {
            *fault = Fault::Unknown;
            Fate::Keep
        }
        _ => Fate::Remove,
    }
}

/// Returns whether a write was refused because memory has no room for its value, for now or until a backlog has been written.
pub(super) fn finds_no_room(outcome: &Outcome) -> bool {
    matches!(outcome, Outcome::Failed(fault) if fault.lacks_room() || *fault == Fault::BacklogFull)
}

/// Changes a failure to `Unknown` if the write had already removed its key's row, because the next read may then miss
/// the item.
pub(super) fn after_removal(outcome: &mut Option<Outcome>) {
    if let Some(Outcome::Failed(fault)) = outcome {
        *fault = Fault::Unknown;
    }
}

#[cfg(test)]
mod tests {
    use ringhold_model::wire::Allotted;

    use super::*;

    #[test]
    fn a_row_is_removed_only_if_no_item_needs_it() {
        let quota = Fault::OverQuota(Allotted::Items);
        for (fault, has_record, expected) in [
            (Fault::NoRoom, true, (Fate::Keep, Fault::Unknown)),
            (Fault::NoRoom, false, (Fate::Remove, Fault::NoRoom)),
            (quota.clone(), true, (Fate::Keep, Fault::Unknown)),
            (quota.clone(), false, (Fate::Remove, quota)),
            (Fault::NotCommitted, true, (Fate::Remove, Fault::Busy)),
            (Fault::NoLease, false, (Fate::Keep, Fault::Unknown)),
        ] {
            let mut outcome = Outcome::Failed(fault.clone());
            let fate = fate(&mut outcome, || has_record);
            let Outcome::Failed(told) = outcome else { panic!("{outcome:?}") };
            assert_eq!((fate, told), expected, "{fault:?}, {has_record}");
        }
        assert_eq!(fate(&mut Outcome::Miss, || true), Fate::Remove);
    }

    /// A write can still fail after it has removed its key's row, for example because the node's lease ends.
    #[test]
    fn a_failure_after_a_row_was_removed_is_reported_as_unknown() {
        let mut outcome = Some(Outcome::Failed(Fault::NoLease));
        after_removal(&mut outcome);
        assert!(matches!(outcome, Some(Outcome::Failed(Fault::Unknown))), "{outcome:?}");
    }
}
