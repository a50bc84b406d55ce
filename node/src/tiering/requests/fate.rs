//! What becomes of a row that a write gave to the backend, when the table has answered.

use ringhold_engine::Outcome;
use ringhold_model::wire::Fault;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    /// The table names it, or whoever has the range now may find it.
    Stays,
    /// Nobody names it: it is to be removed.
    Goes,
}

/// Decides it, and says of the write what is not known of it. `has_record`: whether the key has a record all the same, whose row this one
/// took the place of.
pub(super) fn fate(outcome: &mut Outcome, has_record: impl Fn() -> bool) -> Fate {
    match outcome {
        Outcome::Stored { .. } | Outcome::Counted { .. } | Outcome::Swapped { .. } | Outcome::Touched { .. } => {
            Fate::Stays
        }
        // The record that the row was made from went meanwhile.
        Outcome::Failed(fault @ Fault::NotCommitted) => {
            *fault = Fault::Busy;
            Fate::Goes
        }
        // There was no room. Without this row the former item would be lost; the next read finds it, and with it this write.
        Outcome::Failed(fault @ (Fault::Overloaded | Fault::OverQuota(_))) if has_record() => {
            *fault = Fault::Unknown;
            Fate::Stays
        }
        Outcome::Failed(Fault::Overloaded | Fault::OverQuota(_)) => Fate::Goes,
        // The range changed hands between the row and the stub: who has it now may find the row.
        Outcome::Failed(fault) => {
            *fault = Fault::Unknown;
            Fate::Stays
        }
        _ => Fate::Goes,
    }
}

/// Says what is not known of a write before which a row of its key was removed: where the table refused it, the next read may miss the item
/// all the same.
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
    fn a_row_goes_only_where_no_item_needs_it() {
        let quota = Fault::OverQuota(Allotted::Items);
        for (fault, has_record, expected) in [
            (Fault::Overloaded, true, (Fate::Stays, Fault::Unknown)),
            (Fault::Overloaded, false, (Fate::Goes, Fault::Overloaded)),
            (quota.clone(), true, (Fate::Stays, Fault::Unknown)),
            (quota.clone(), false, (Fate::Goes, quota)),
            (Fault::NotCommitted, true, (Fate::Goes, Fault::Busy)),
            (Fault::NoLease, false, (Fate::Stays, Fault::Unknown)),
        ] {
            let mut outcome = Outcome::Failed(fault.clone());
            let fate = fate(&mut outcome, || has_record);
            let Outcome::Failed(told) = outcome else { panic!("{outcome:?}") };
            assert_eq!((fate, told), expected, "{fault:?}, {has_record}");
        }
        assert_eq!(fate(&mut Outcome::Miss, || true), Fate::Goes);
    }

    /// Another row of the call may fail, or the lease end, when this one's row and item are gone already.
    #[test]
    fn nobody_is_told_that_nothing_happened_when_a_row_went() {
        let mut outcome = Some(Outcome::Failed(Fault::NoLease));
        after_removal(&mut outcome);
        assert!(matches!(outcome, Some(Outcome::Failed(Fault::Unknown))), "{outcome:?}");
    }
}
