//! Delivers pub/sub messages to the subscribers of one worker.
//!
//! ```text
//! node's mailbox ══▶ hub ── by channel and pattern ──▶ outbox ──▶ connection
//! ```
//!
//! A subscriber that may have missed a message is disconnected, so that it notices and can resynchronise. That happens
//! when the mailbox is lost, or when the client reads too slowly. Subscriptions, buffered messages and messages in
//! flight are limited per namespace, so that a flood affects only the namespace that causes it.
//!
//! Reading order: `hub` → `outbox` → `mailbox` → `recent` → `throttle`.

mod hub;
mod mailbox;
mod outbox;
mod recent;
mod throttle;

pub(super) use hub::Hub;
pub(super) use outbox::{Closed, Outbox};
pub(super) use throttle::Throttle;
