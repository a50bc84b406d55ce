//! The messages that Ringhold's processes exchange. Each call has a [`Method`], a request type and a response type.
//!
//! Bodies are encoded with postcard. Types that carry keys or values borrow from the received frame, so that a value is
//! copied only into the socket buffer. The framing (length, call id, method) belongs to `ringhold-rpc`.
//!
//! Postcard encodes fields and variants by position, so their order is part of the protocol. `cluster/level.rs` has the
//! rules for changing a message. Some released names differ from the glossary: response types end in `Reply`, `view` is
//! an applied index, and a `copy` is a replica.
//!
//! Reading order: `method` → `codec`, `fault` → `point`, `outcome` → `structure`, `program` → `scan` → `control`,
//! `lease`. `direct` and `parts` are hand-written encoders for the most frequent messages.

mod analytics;
mod backup;
mod behind;
mod changes;
mod codec;
mod compression;
mod control;
mod diagnosis;
mod direct;
mod election;
mod fault;
mod fence;
mod handover;
mod intents;
mod lease;
mod method;
mod outcome;
pub mod parts;
mod point;
mod point_options;
mod probe;
mod program;
mod progress;
mod pubsub;
pub mod raw;
mod read_notes;
mod relay;
mod removals;
mod room;
mod scan;
mod shared_removal;
mod simulations;
mod stats;
mod structure;
mod ttl;
mod watch;

pub use crate::config::Operation;
pub use analytics::{
    Amount, AnalyticsReply, AnalyticsRequest, EvictionCauses, HotKey, HotKeys, KeyUse, Minute, MinuteEnd,
    OperationTimes, Prefixes, Recent, Survey, SurveyReply, SurveyRequest, TTL_BOUNDS_S, TTL_BUCKETS, Usage,
};
pub use backup::{DATA_KEY_BYTES, DataKeyRequest, ForeignRowsRequest};
pub use behind::{BehindQueue, BehindReply, BehindRequest, DeadLetter, Letters};
pub use changes::{CHANGES_WAIT_MS, ChangeEvent, ChangesPage, ChangesRequest, ChangesStart, LogCursor};
pub(crate) use codec::EncodeError;
pub use codec::{DecodeError, WireError, decode, decode_next, encode, encode_onto};
pub use compression::{CompressionReply, CompressionRequest};
pub use control::{
    AddressBook, AnnounceReply, AnnounceRequest, AuditReply, AuditRequest, BarrierReply, BarrierRequest, ConsentReply,
    ConsentRequest, HistoryReply, HistoryRequest, KnownNode, LevelReport, NodeStatus, ProposeReply, ProposeRequest,
    WatchReply, WatchRequest,
};
pub use diagnosis::{
    ClusterEvent, Diagnosis, DiagnosisRequest, LargeKey, LargestKeysReply, LargestKeysRequest, ProcessTimes,
    RECENT_MINUTES, SpaceReads,
};
pub use direct::{Glimpse, SHARED_BYTES_MIN};
pub use election::{PreVoteReply, StepDownRequest};
pub use fault::{Allotted, Fault};
pub use fence::FenceRequest;
pub use handover::{PrepareHandoverReply, PrepareHandoverRequest};
pub use intents::{Anchor, Decision, DecisionRequest, IntentsReply};
pub use lease::{
    LeaderSilenceReply, LeaderSilenceRequest, LeaseRefusal, LeaseRequest, LeasesReply, NodeLease, RenewReply,
    RenewRequest,
};
pub use method::{Channel, Method, PROTOCOL_VERSION};
pub use outcome::{Item, ItemRef, Outcome, PointAnswer, PointReply, PointResult, REPLY_BYTES_MAX};
pub use point::{
    Action, CONDITIONS_MAX, ClaimEndRequest, Condition, Conflict, History, NewRecord, PointFrame, PointOp, PointRequest,
};
pub use point_options::PointOptions;
pub use probe::{LinkReport, ProbeReply, RouterReach, StopReport};
pub use program::{
    Code, GRANT_MIN_MS, HOLD_MS, PROGRAM_COMMANDS_MAX, PROGRAM_REPLY_BYTES_MAX, Program, SCRIPT_BYTES_MAX, ScriptCode,
    Step, append_command, take_command,
};
pub use progress::{Fill, Filled, ProgressReply};
pub use pubsub::{
    FEED_REPLY_BYTES_MAX, FeedReply, Message, MovableFeedReply, PUBLISH_BATCH_MAX, PubSubRequest, PublishReply, Topic,
};
pub use read_notes::{NotedRead, ReadNote};
pub use relay::{RELAY_POLL_MS, RelayRequest, RouterIdentity};
pub use removals::{Actor, Attribution, MissCause, MissCounts, WhyReply, WhyRequest};
pub use room::{DiskRoom, VolumeRoom};
pub use scan::{
    CountReply, FirstKeysReply, FirstKeysRequest, PurgeReply, RangeRef, RemoveReply, RemoveRequest, ScanContent,
    ScanEntry, ScanNote, ScanReply, ScanRequest, Selection, TaggedKeysRequest,
};
pub use shared_removal::{
    SELECTORS_MAX, Selector, SelectorResult, SharedFenceReply, SharedFenceRequest, SharedRemoveReply,
    SharedRemoveRequest,
};
pub use simulations::{ReadCounts, SIMULATED_POLICIES, SIMULATED_SIZES, SimulationsReply};
pub use stats::{BackendState, HistogramParts, NodeStats, SpaceStats, StatsReply, StatsRequest, StoredStats};
pub use structure::{Bound, Edit, Found, KEY_WAIT_MARGIN_MS, KeyWaitRequest, Pick, Span};
pub use ttl::Ttl;
