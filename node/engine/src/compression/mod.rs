//! The background work of dictionary compression (decision 40): training, compressing stored values again, and charging
//! the dictionaries.
//!
//! ```text
//! one node    stored values ─► sample ─► training ─► a clear gain? ─► current dictionary ─► offered to all peers
//! every node  new current dictionary ─► a pass over its own records, which keep their versions
//! ```
//!
//! Reading order: `sample` → `training` → `pass` → `charges` → `report`.

mod charges;
mod pass;
mod report;
mod sample;
mod training;

pub(crate) use self::charges::charge_dictionaries;
pub use self::training::Trained;
use self::{pass::Recompressor, training::Trainer};
use crate::table::{Engine, Now};

impl Engine {
    /// Returns whether [`Engine::compress_some`] has anything to do. It is cheap.
    pub fn has_compression_work(&self, now: Now) -> bool {
        let view = self.view.load();
        view.with_dictionary.iter().any(|info| {
            Trainer { engine: self, info }.is_due(&view, now) || Recompressor { engine: self, info }.is_due(now)
        })
    }

    /// Trains one dictionary, or else compresses a few thousand stored values. That can take a few tenths of a second, but
    /// no lock is held for long. Only one thread may call this at a time.
    pub fn compress_some(&self, now: Now) -> Option<Trained> {
        let view = self.view.load_full();
        let trainers = view.with_dictionary.iter().map(|info| Trainer { engine: self, info });
        // A first dictionary gains more than a better one.
        if let Some(trainer) = trainers.filter(|trainer| trainer.is_due(&view, now)).min_by_key(Trainer::has_dictionary)
        {
            return trainer.step(&view, now);
        }
        let passes = view.with_dictionary.iter().map(|info| Recompressor { engine: self, info });
        // The least advanced pass goes next, so that a large space does not hold up a small one.
        if let Some(pass) = passes.filter(|pass| pass.is_due(now)).min_by_key(Recompressor::position) {
            pass.step(now);
        }
        None
    }
}
