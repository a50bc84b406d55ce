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

pub use self::training::Trained;
use crate::table::{Engine, Now};

impl Engine {
    /// Returns whether [`Engine::compress_some`] has anything to do. It is cheap.
    pub fn has_compression_work(&self, now: Now) -> bool {
        let view = self.view.load();
        view.with_dictionary.iter().any(|info| self.is_training_due(&view, info, now) || self.is_pass_due(info, now))
    }

    /// Trains one dictionary, or else compresses a few thousand stored values. That can take a few tenths of a second, but
    /// no lock is held for long. Only one thread may call this at a time.
    pub fn compress_some(&self, now: Now) -> Option<Trained> {
        let view = self.view.load_full();
        let due = view.with_dictionary.iter().filter(|info| self.is_training_due(&view, info, now));
        // A first dictionary gains more than a better one.
        if let Some(info) =
            due.min_by_key(|info| info.sealing.dictionary.as_ref().and_then(|current| current.label()).is_some())
        {
            return self.train_dictionary(&view, info, now);
        }
        let passes = view.with_dictionary.iter().filter(|info| self.is_pass_due(info, now));
        // The least advanced pass goes next, so that a large space does not hold up a small one.
        passes.min_by_key(|info| pass::position(info)).into_iter().for_each(|info| self.continue_pass(info, now));
        None
    }
}
