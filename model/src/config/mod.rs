//! The cache configuration that Raft replicates (`cache`), its enums (`words`) and its validation (`check`).

mod cache;
mod check;
mod words;

pub use cache::{CacheConfig, ConfigPatch};
pub use check::{CLEANUP_INTERVAL_MAX_SECONDS, ConfigFault, DEFAULT_TTL_MAX_SECONDS, check_config, config_faults};
pub use words::{
    Backend, CompressionMethod, DataType, LfuAging, Operation, ReadFrom, Strategy, UnknownWord, WriteBehindAck,
};
