//! The change feed of a namespace, as front ends listen to it.
//!
//! ```text
//! logs of the nodes ══▶ merge ──▶ shared ──▶ listener ──▶ front end
//!                   ╚═▶ merge ─── replay ──────┘
//! ```
//!
//! A worker merges the nodes' logs once for all its listeners of a namespace. A listener that resumes from an earlier position, or has fallen
//! behind, merges them by itself until it has caught up. Every listener gets every event, perhaps twice, or a reset.

mod listener;
mod merge;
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
    /// Every change that a read does not see yet will be reported, until the next reset.
    Ready,
    /// The next events, in order.
    Events(Arc<Batch>),
    /// Events may have been lost. None come until the next [`Notice::Ready`].
    Reset(ResetCause),
}

/// Why events may have been lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ResetCause {
    /// A node no longer has them.
    Gap,
    /// A primary, or the cluster's state, has been out of reach for too long.
    Unreachable,
    /// The position to resume from is not one of this cluster and namespace.
    UnknownPosition,
}

impl ResetCause {
    /// The explanation for clients.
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

/// Consecutive events. There may be none, if only the position has moved.
#[derive(Clone, Debug)]
pub struct Batch {
    /// The position before the first event. [`Position::pass`] gives the ones in between.
    pub start: Position,
    /// The events.
    pub events: Vec<Event>,
    /// The position after the last event.
    pub end: Position,
}

/// A change, and its place in the feed.
#[derive(Clone, Debug)]
pub struct Event {
    /// The change.
    pub change: ChangeEvent,
    node: NodeId,
    cursor: LogCursor,
    stamp: u64,
}
