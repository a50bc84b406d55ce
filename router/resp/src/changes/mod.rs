//! Turns the change feed into the invalidations of `CLIENT TRACKING` and into keyspace notifications.
//!
//! ```text
//! change feed ──▶ watch ─┬─ tracked keys ──▶ mailbox ─────────▶ connection
//!                        └─ audiences ─────▶ pub/sub hub ─────▶ connection
//! ```
//!
//! A worker has one watch for each namespace in which its connections track keys or have subscribed to notifications.

mod audiences;
mod mailbox;
mod notifications;
mod tracked;
mod tracking;
mod watch;

pub(crate) use self::{
    mailbox::Mailbox,
    notifications::{Notifications, check_notification_channel},
    tracked::{Mode, TrackingOptions},
    tracking::{Tracking, note_request},
    watch::Watches,
};
