//! Drivers for the backends that store values outside a node's memory: Redis, memcached, SQL databases and files.
//!
//! A [`Driver`] stores [`Row`]s. Each row carries a [`Stamp`], and no driver lets an older row replace a newer one,
//! because a former primary may still have a call in flight. The drivers know nothing of the engine or the cluster; the
//! node's `tiering` module decides what to store.
//!
//! Reading order: `row` → `driver` → `error` → `version` → `settings` → `url_options` → `time_limit` → `disk_threads` →
//! `clock` → the drivers → `breaker` → `packed` → `migrations`.

pub mod breaker;
mod clock;
pub mod database;
mod disk_threads;
pub mod driver;
pub mod error;
pub mod file;
pub mod memcached;
mod migrations;
pub mod packed;
pub mod redis;
pub mod row;
mod settings;
pub mod time_limit;
mod url_options;
mod version;

pub use self::{
    clock::TimeSource,
    disk_threads::DISK_THREADS_MAX,
    driver::{CallFuture, DiskSpace, Driver, Put, RowPage, ScanPage},
    error::Error,
    row::{Envelope, Home, Maker, Row, RowKey, Stamp, WriteKind},
    settings::{BEHIND_MAX, DatabaseSettings, RedisSettings, Settings},
};

/// The part of a file name that marks the copy of an outdated store, which only an operator may delete.
pub const OUTDATED_MARK: &str = "doubtful-";
