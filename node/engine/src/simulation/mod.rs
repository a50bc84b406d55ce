//! Predicts the hit ratio with other policies and sizes, by running the real policies on a sample of the keys at a
//! proportionally smaller size (Waldspurger et al., 2015 and 2017). Decision 29 gives the reasons for the design.
//!
//! ```text
//! requests ── Sampler ── queue of events ── Simulations ── Sample ── ten Miniatures
//!                                               └── ReadCounts for the adviser, Chooser for `auto`
//! ```
//!
//! Requests only test a key's hash and queue an event. The simulations run in the background.
//!
//! Reading order: `sampler` → `miniature` → `sample` → `chooser` → `simulations`.

mod chooser;
mod miniature;
mod sample;
mod sampler;
mod simulations;

pub(crate) use self::{
    chooser::AutoPolicy,
    miniature::Size,
    sampler::{Event, EventKind, Sampler},
    simulations::{Conditions, ReadTotals, Simulations},
};
