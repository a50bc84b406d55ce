//! Turns the change feed into the invalidations of `CLIENT TRACKING` and into keyspace notifications.
//!
//! ```text
//! change feed ──▶ listener ─┬─ tracked keys ──▶ invalidations ───▶ connection
//!                           └─ audiences ─────▶ pub/sub hub ─────▶ connection
//! ```
//!
//! A worker has one listener for each namespace in which its connections track keys or have subscribed to
//! notifications. If it may have missed an event (rule F3), tracking clients are told to drop their whole cache and
//! subscribers are disconnected.
//!
//! Reading order: `listener` → `tracking` → `tracked` → `invalidations` → `notifications` → `audiences`.

mod audiences;
mod invalidations;
mod listener;
mod notifications;
mod tracked;
mod tracking;

pub(crate) use self::{
    invalidations::InvalidationQueue,
    listener::Listeners,
    notifications::{Notifications, check_notification_channel},
    tracked::{Mode, TrackingOptions},
    tracking::Tracking,
};
