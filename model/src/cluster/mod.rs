//! The cluster's replicated state and its rule book: state + command → new state and reply, or a rejection.
//!
//! Pure: the Raft state machine calls [`ClusterState::apply`] and nothing else decides. Knows nothing of openraft, disks or
//! connections, and holds nothing of the cached data.

mod access;
mod apply;
mod audit;
mod command;
pub(crate) mod format;
mod invariants;
mod level;
mod moves;
mod proposer;
mod quota;
mod reservation;
mod state;
mod step;
mod target;
mod value_keys;
#[cfg(test)]
mod world;

pub use access::{
    ACCESS_BOUNDS_MAX, ACCESS_KEYS_MAX, ACCESS_NAME_BYTES_MAX, AccessCommand, AccessKey, AccessRejection, KeySecret,
    Scopes, SecretHash,
};
pub use apply::{ANSWERS_MAX, COPIES_MAX, WAIT_MAX_S, WEIGHT_MAX, WEIGHT_PLAIN, ZONE_BYTES_MAX};
pub use audit::{
    AUDIT_CHANGES_MAX, AUDIT_CLEARS_MAX, AUDIT_TEXT_BYTES_MAX, AuditEntry, AuditLog, Caller, FieldChange, PlainCommand,
};
pub use command::{Command, Outcome, Proposal, Rejection, Reply, RequestId, Seed};
pub use format::{FORMAT_VERSION, FormatFault};
pub use moves::PlannedMove;
pub use quota::Quota;
pub use reservation::{Overbooking, Reservation};
pub use state::{
    Addresses, ClusterState, ConfigRecord, Member, Namespace, Node, NodeState, Plan, RangeRecord, Settings,
    SettingsPatch,
};
pub use step::{Change, Move, Restart};
pub use value_keys::{VALUE_KEY_ID_BYTES_MAX, VALUE_KEYS_MAX, ValueKey, ValueKeys};
