//! Applies one step to a staged record. Transactions send steps, and other changes are translated into them.

use ringhold_commands::Sum;
use ringhold_model::{
    Version,
    value::Kind,
    wire::{Conflict, Fault, NewRecord, Step},
};

use super::{
    check::{check_conditions, unmet},
    increment::incremented,
    stage::Stage,
};
use crate::table::Outcome;

impl Stage<'_> {
    /// Applies a step if its conditions hold. The outcome has no version yet.
    pub(super) fn apply_step(mut self, step: &Step<'_>) -> Result<Outcome, Fault> {
        let when = match step {
            Step::Set(record) | Step::Increment { record, .. } => &record.when[..],
            Step::Edit(edit) => &edit.when[..],
            Step::Delete(when) => &when[..],
            _ => &[],
        };
        check_conditions(when)?;
        if let Some(conflict) = unmet(when, self.staged.version(), None) {
            return Ok(Outcome::Conflict(conflict));
        }
        let (version, found) = (Version::default(), self.staged.record.is_some());
        match step {
            Step::Hold | Step::HoldToReread => Ok(Outcome::Miss),
            Step::HoldAll | Step::Commit | Step::Release | Step::Prepare(_) | Step::Decide { .. } | Step::Apply => {
                Err(Fault::Malformed)
            }
            Step::Name(names) => {
                self.staged.add_names(*names);
                Ok(Outcome::Miss)
            }
            Step::Read { .. } => Ok(self.item().map_or(Outcome::Miss, Outcome::Hit)),
            Step::Run(program) => {
                let replies = Stage { staged: &mut *self.staged, ..self }.run(program)?.into();
                Ok(Outcome::Ran { replies, has_written: self.staged.has_effect() })
            }
            Step::Set(record) => {
                self.set(record)?;
                let strategy = self.context.info.strategy(record.strategy);
                Ok(Outcome::Stored { version, ttl_ms: self.ttl_ms(), strategy, copies: 0 })
            }
            Step::Increment { by, initial, record } => self.increment(*by, *initial, record),
            Step::Edit(edit) => {
                let edited = match self.edit(edit, &[])? {
                    Ok(edited) => edited,
                    Err(conflict) => return Ok(Outcome::Conflict(conflict)),
                };
                edit.ttl.into_iter().for_each(|ttl| self.touch(ttl));
                let length = self.item().and_then(|item| Some(item.block.structure()?.len() as u32)).unwrap_or(0);
                let (added, changed, removed) = (edited.added, edited.changed, edited.removed);
                Ok(Outcome::Edited { version, added, changed, removed, length, copies: 0 })
            }
            Step::Touch(ttl) => {
                self.touch(*ttl);
                Ok(if found { Outcome::Touched { version, ttl_ms: self.ttl_ms() } } else { Outcome::Miss })
            }
            Step::Delete(_) => {
                self.staged.replace(None);
                Ok(Outcome::Deleted { found })
            }
        }
    }

    fn ttl_ms(&self) -> Option<u64> {
        self.item().map_or(Some(0), |item| item.ttl_ms)
    }

    fn increment(mut self, by: i64, initial: i64, record: &NewRecord<'_>) -> Result<Outcome, Fault> {
        let current = self.item().map(|item| item.block);
        if let Some(block) = current.as_ref().filter(|block| block.structure().is_some()) {
            return Ok(Outcome::Conflict(Conflict::OtherKind { version: block.version() }));
        }
        let current = current.map(|block| self.engine.opened(self.context.info.key(), &block)).transpose()?;
        let Sum { value, stored } = match incremented(current.as_ref(), by, initial, record) {
            Ok(sum) => sum,
            Err(conflict) => return Ok(Outcome::Conflict(conflict)),
        };
        match current {
            Some(block) => self.update(block.data_type(), stored.as_bytes())?,
            None => self.set(&NewRecord {
                value: stored.as_bytes(),
                data_type: Kind::Number,
                history: None,
                ..record.clone()
            })?,
        }
        Ok(Outcome::Counted { value, version: Version::default(), ttl_ms: self.ttl_ms(), copies: 0 })
    }
}
