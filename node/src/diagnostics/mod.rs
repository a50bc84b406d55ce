//! A node's diagnostic records for operators. Nothing here affects how requests are served.
//!
//! Reading order: `histogram` → `times`, `latency` → `history` → `events` → `resident` → `warnings`.

pub(crate) mod accounting;
mod events;
mod histogram;
mod history;
mod latency;
mod resident;
mod times;
pub(crate) mod volume;
mod warnings;

use std::{sync::OnceLock, time::Instant};

pub(crate) use self::warnings::Warnings;
use self::{events::Events, history::History, times::Times};

/// The records behind a node's statistics, health report and metrics.
pub(crate) struct Diagnostics {
    pub(crate) times: Times,
    pub(crate) history: History,
    pub(crate) events: Events,
    /// The sources of the node's warnings. They are set once, when the health port starts.
    pub(crate) warnings: OnceLock<Warnings>,
    pub(crate) started: Instant,
}

impl Diagnostics {
    pub(crate) fn new(tracks_latency: bool) -> Self {
        Self {
            times: Times::new(tracks_latency),
            history: History::default(),
            events: Events::default(),
            warnings: OnceLock::new(),
            started: Instant::now(),
        }
    }
}
