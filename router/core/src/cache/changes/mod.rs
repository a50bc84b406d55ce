//! The router's side of the change feed: merges the nodes' change logs of a namespace and delivers the events to
//! listeners.
//!
//! ```text
//! logs of the nodes ══▶ merge ──▶ shared ──▶ listener ──▶ front end
//!                   ╚═▶ merge ─── replay ──────┘
//! ```
//!
//! A worker merges the nodes' logs once for all its listeners of a namespace. A listener that resumes from an earlier
//! position, or has fallen behind, runs its own merge until it has caught up.
//!
//! Invariants:
//! - A new primary's events are delivered only after those of the former primary (rule F2).
//! - Every listener receives every event at least once, or else a reset (rule F3).
//!
//! Reading order: `position` → `source` → `merge` → `output` → `shared` → `listener`.

mod listener;
mod merge;
mod output;
mod position;
mod shared;
mod source;

use std::sync::Arc;

use ringhold_model::{
    NodeId,
    wire::{ChangeEvent, LogCursor},
};

pub(crate) use self::shared::SharedFeeds;
pub use self::{listener::Listener, position::Position};

/// A message from the change feed to a listener.
#[derive(Clone, Debug)]
pub enum Notice {
    /// The feed is live. Until the next reset, the listener receives an event for every change that is not yet visible
    /// to reads.
    Ready,
    /// The next events, in order.
    Events(Arc<Batch>),
    /// Events may have been lost. No events follow until the next [`Notice::Ready`].
    Reset(ResetCause),
}

/// The reason why events may have been lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ResetCause {
    /// A node no longer has the events in its log.
    Gap,
    /// A primary, or the cluster state, has been unavailable for too long.
    Unreachable,
    /// The position to resume from does not belong to this cluster and namespace.
    UnknownPosition,
}

impl ResetCause {
    /// Returns the explanation for clients.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Gap => {
                "a node no longer has the events: it has restarted or lost data, or the listener is too far behind"
            }
            Self::Unreachable => "the router has lost contact with a primary",
            Self::UnknownPosition => "the event id does not belong to this cluster and namespace",
        }
    }
}

/// A run of consecutive events. It is empty if only the position has advanced.
#[derive(Clone, Debug)]
pub struct Batch {
    /// The position before the first event. [`Position::pass`] computes the positions between events.
    pub start: Position,
    /// The events, in order.
    pub events: Vec<Event>,
    /// The position after the last event.
    pub end: Position,
}

/// A change, and its position in the feed.
#[derive(Clone, Debug)]
pub struct Event {
    /// The change as the node reported it.
    pub change: ChangeEvent,
    node: NodeId,
    cursor: LogCursor,
    feed_index: u64,
}
