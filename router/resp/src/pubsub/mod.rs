//! Subscribers of one worker: who wants what, and how messages reach them.
//!
//! ```text
//! nodes ══ feed ══▶ hub ── by channel and pattern ──▶ outbox ──▶ connection
//! ```
//!
//! Whoever might have missed a message loses the connection, and so looks again: when the feed ended, or when a client does not take its
//! messages. Subscriptions, waiting messages and messages in flight are bounded for each namespace, so that only the cause of a flood pays.

mod feed;
mod hub;
mod outbox;
mod recent;
mod subscriptions;
mod throttle;

pub(super) use hub::Hub;
pub(super) use outbox::Closed;
pub(super) use subscriptions::Subscriptions;
pub(super) use throttle::Throttle;
