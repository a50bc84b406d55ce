//! What is over many keys: pages, counts, removals, figures.

pub(super) mod analytics;
pub(super) mod remove;
pub(super) mod scan;
pub(super) mod selection;
pub(super) mod stats;
pub(super) mod survey;
