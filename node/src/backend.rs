//! The settings and drivers of external backends, re-exported for the binary and the tests.

pub use ringhold_backends::{
    BEHIND_MAX, CallFuture, DatabaseSettings, DiskSpace, Driver, Envelope, Error, Home, Maker, Put, RedisSettings, Row,
    RowKey, RowPage, ScanPage, Settings, Stamp, TimeSource, WriteKind, database, driver, error, file, memcached, redis,
    row,
};

pub use crate::tiering::Format;
