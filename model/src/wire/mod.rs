//! What Ringhold's processes say to each other: one method and one request and reply type per call.
//!
//! Bodies are postcard. Types that carry keys or values borrow from the frame they were read from, so that a value is
//! copied only into the socket buffer. A frame's outer shape (length, call id, method) belongs to `ringhold-rpc`.

mod analytics;
mod behind;
mod codec;
mod control;
mod direct;
mod election;
mod fault;
mod first_stats;
mod lease;
mod method;
mod outcome;
pub mod parts;
mod point;
mod progress;
mod pubsub;
pub mod raw;
mod scan;
mod stats;
mod structure;
mod watch;

pub use crate::config::Operation;
pub use analytics::{
    Amount, AnalyticsReply, AnalyticsRequest, EvictionCauses, HotKey, HotKeys, KeyUse, Minute, MinuteEnd,
    OperationTimes, Prefixes, Recent, Survey, SurveyReply, SurveyRequest, TTL_BOUNDS_S, TTL_BUCKETS, Usage,
};
pub use behind::{BehindQueue, BehindReply, BehindRequest, DeadLetter, Letters};
pub use codec::{WireError, decode, decode_next, encode, encode_onto};
pub use control::{
    AddressBook, AnnounceReply, AnnounceRequest, AuditReply, AuditRequest, BarrierReply, BarrierRequest, ConsentReply,
    ConsentRequest, KnownNode, NodeStatus, ProposeReply, ProposeRequest, WatchReply, WatchRequest,
};
pub use direct::Glimpse;
pub use election::{PreVoteReply, StepDownRequest};
pub use fault::{Allotted, Fault};
pub use first_stats::FirstSpaceStats;
pub use lease::{
    LeaderSilenceReply, LeaderSilenceRequest, LeaseRefusal, LeaseRequest, LeasesReply, NodeLease, RenewReply,
    RenewRequest,
};
pub use method::{Channel, Method, PROTOCOL_VERSION};
pub use outcome::{Item, ItemRef, Outcome, PointAnswer, PointReply, PointResult, REPLY_BYTES_MAX};
pub use point::{
    Action, CONDITIONS_MAX, ClaimEndRequest, Condition, Conflict, History, NewRecord, PointFrame, PointOp,
    PointRequest, Ttl,
};
pub use progress::{Fill, Filled, ProgressReply};
pub use pubsub::{FEED_REPLY_BYTES_MAX, FeedReply, Message, PubSubRequest, PublishReply, Topic};
pub use scan::{
    CountReply, FirstKeysReply, FirstKeysRequest, PurgeReply, RangeRef, RemoveReply, RemoveRequest, ScanContent,
    ScanEntry, ScanReply, ScanRequest, Selection, TaggedKeysRequest,
};
pub use stats::{BackendState, HistogramParts, NodeStats, SpaceStats, StatsReply, StatsRequest};
pub use structure::{Bound, Edit, Found, Pick, Span};
