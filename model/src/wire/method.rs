//! The RPC methods, and the two channels that carry them.

/// The version of the framing and the handshake. Peers with a different version are rejected, so a cluster cannot mix
/// versions. Changes to messages use feature levels instead (see `cluster/level.rs`).
pub const PROTOCOL_VERSION: u16 = 4;

/// The purpose of a connection. Control traffic has its own thread and connections, so that a busy node is never
/// mistaken for a dead one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[repr(u8)]
pub enum Channel {
    /// Raft, bootstrap, state polls, proposals and barriers.
    Control = 1,
    /// Cache requests and replication.
    Data = 2,
}

impl Channel {
    /// Returns the channel with this wire number, if there is one.
    pub const fn from_u8(value: u8) -> Option<Self> {
        match value {
            1 => Some(Self::Control),
            2 => Some(Self::Data),
            _ => None,
        }
    }
}

macro_rules! methods {
    ($($(#[$doc:meta])* $name:ident = $number:literal),+ $(,)?) => {
        /// A method of the internal RPC protocol. Earlier releases used the numbers 9 and 38, so they must not be reused.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        #[repr(u8)]
        pub enum Method { $($(#[$doc])* $name = $number),+ }

        impl Method {
            /// Returns the method with this wire number, if there is one.
            pub const fn from_u8(value: u8) -> Option<Self> {
                match value { $($number => Some(Self::$name),)+ _ => None }
            }
        }
    };
}

methods! {
    /// Raft's `AppendEntries` (control channel).
    RaftAppend = 1,
    /// Raft's `RequestVote` (control channel).
    RaftVote = 2,
    /// One chunk of Raft's `InstallSnapshot` (control channel).
    RaftSnapshot = 3,
    /// Asks a seed to take part in forming a cluster (control channel).
    Consent = 4,
    /// Exchanges ids and addresses between two nodes (control channel).
    Announce = 5,
    /// Proposes a command, which the node forwards to the leader (control channel).
    Propose = 6,
    /// The state poll, which waits for a newer cluster state (control channel).
    Watch = 7,
    /// Waits until the node has applied a log index (control channel).
    Barrier = 8,
    /// Asks a voter when it last heard from a leader of an earlier term (control channel).
    LeaderSilence = 10,
    /// Asks the leader which nodes hold a lease (control channel).
    Leases = 11,
    /// Reads a page of the audit log (control channel).
    Audit = 12,
    /// Asks a voter whether it would vote for a new leader now (control channel).
    PreVote = 13,
    /// Notifies a voter that the leader wants another voter to take over (control channel).
    StepDown = 14,
    /// Requests a lease from the leader with a [`LeaseRequest`](super::LeaseRequest) (control channel).
    RenewLease = 15,
    /// Reads and writes single keys, batched in one frame per node (data channel).
    Point = 32,
    /// Returns a page of records in hash order (data channel).
    Scan = 33,
    /// Returns the first matching keys in key order (data channel).
    FirstKeys = 34,
    /// Counts the matching records (data channel).
    Count = 35,
    /// Removes the matching records (data channel).
    Remove = 36,
    /// Frees the records of older generations after a clear, and returns their number (data channel).
    Purge = 37,
    /// Carries a batch of replication messages from a primary to another replica (data channel).
    Replicate = 39,
    /// Returns a node's replica counts and the progress of its fills (data channel).
    Progress = 40,
    /// Returns a node's usage counters (data channel).
    Analytics = 41,
    /// Scans the records and summarizes their types, prefixes and TTLs (data channel).
    Survey = 42,
    /// Waits until a replica has written the replicated values to its own disk. Only primaries call it (data channel).
    Settle = 43,
    /// Returns a node's statistics (data channel).
    Stats = 44,
    /// Returns the write-behind status, and lists, retries or drops dead letters (data channel).
    Behind = 45,
    /// Publishes messages, changes subscriptions and polls mailboxes (data channel).
    PubSub = 46,
    /// Returns the first keys, in key order, of the records that have given tags (data channel).
    TaggedKeys = 47,
    /// Returns the release that a node runs (data channel).
    Release = 48,
    /// Returns a node's item count, memory use and latency for each minute of the last hour (data channel).
    History = 49,
    /// Waits until another client's claim on a missing value has ended (data channel).
    ClaimEnd = 50,
    /// Asks a primary to grant no new holds in ranges that the leader is about to hand over (control channel).
    PrepareHandover = 16,
    /// Like `Point`, but operations on keys that a transaction holds wait instead of failing (data channel).
    PointWait = 51,
    /// Waits until a key holds a structure of a given kind, for the blocking commands (data channel).
    KeyWait = 52,
    /// Wraps or unwraps the data key of a backup (data channel).
    DataKey = 53,
    /// Lists the shared backends that hold rows of another cluster (data channel).
    ForeignRows = 54,
    /// Reads the change log, waiting for new entries (data channel).
    Changes = 55,
    /// Returns the reason why a node has not joined a cluster yet, as an optional string (control channel).
    JoinObstacle = 17,
    /// Reads the history of the configuration (control channel).
    Revisions = 18,
    /// Tells a node that its log lacks an entry that it has acknowledged (control channel).
    LogRewound = 19,
    /// Returns a [`LevelReport`](super::LevelReport) (control channel).
    LevelReport = 20,
    /// Raises or lifts the fence around a clear or an invalidation (data channel).
    Fence = 56,
    /// Like `Point`, with one byte of [`PointOptions`](super::PointOptions) before the request (data channel).
    PointWith = 57,
    /// Tells another replica about recent reads (data channel).
    ReadNotes = 58,
    /// Returns the results of a node's simulations of other policies and sizes (data channel).
    Simulations = 59,
    /// Returns the reason why a key is missing (data channel).
    Why = 60,
    /// Returns a node's warnings, lost ranges and misses by cause (data channel).
    Diagnosis = 61,
    /// Scans the records for the largest ones (data channel).
    LargestKeys = 62,
    /// Passes queries and their responses between routers (data channel).
    Relay = 63,
    /// Like `FirstKeys`, but the total is only a lower bound, so the node need not visit all matches (data channel).
    UncountedKeys = 64,
    /// Reports on a namespace's dictionaries, and estimates what one would save (data channel).
    Compression = 65,
    /// Asks the leader whether a data folder's start tokens are outdated (control channel).
    CheckTokens = 21,
    /// Tells the leader that a node with rows has restarted, and asks who else is there (control channel).
    Presence = 22,
    /// Returns a node's system time, in milliseconds since 1970 (control channel).
    SystemTime = 23,
    /// Measures a round trip, and returns a [`ProbeReply`](super::ProbeReply) (control channel).
    Probe = 24,
    /// Returns a node's [`LinkReport`](super::LinkReport)s (control channel).
    Links = 25,
    /// Returns the Unix time in milliseconds at which the node was told to stop, as an `Option<u64>` (control channel).
    StopSignal = 26,
    /// Tells the leader about the caller's disk, and returns nothing (control channel).
    ReportDisk = 27,
    /// Returns the Unix time in milliseconds by which the node judges TTLs (control channel).
    AgreedTime = 28,
    /// Returns nothing, and so shows that the node runs release 0.7.0 or a later one (control channel).
    ProveRelease = 29,
    /// Returns a [`StopReport`](super::StopReport) (control channel).
    StopReport = 31,
    /// Raises one fence for several removals by tag or pattern (data channel).
    SharedFence = 66,
    /// Removes the records of several selectors, and lifts their fence (data channel).
    SharedRemove = 67,
    /// Like `PointWith`. If other backends may hold any of the keys, the response is followed by a `Vec<(&str, Backend)>`
    /// of them (data channel).
    PointAndBackends = 68,
    /// Measures the node's disks, and returns a [`VolumeRoom`](super::VolumeRoom) for each volume (data channel).
    Room = 69,
    /// Asks the primary of a transaction's anchor for its [`Decision`](super::Decision) (data channel).
    Decision = 70,
    /// Returns an [`IntentsReply`](super::IntentsReply) (data channel).
    Intents = 71,
    /// Like `PointWith`. The response ends with four little-endian bytes: a number of milliseconds during which no transaction
    /// has written any of the keys (data channel).
    PointAndAge = 72,
}

impl Method {
    /// Returns whether the call may scan many records or wait for a long time. A caller that abandons such a call sends
    /// the node a cancellation.
    pub const fn may_take_long(self) -> bool {
        matches!(
            self,
            Self::Scan
                | Self::FirstKeys
                | Self::UncountedKeys
                | Self::TaggedKeys
                | Self::Count
                | Self::Remove
                | Self::SharedRemove
                | Self::Purge
                | Self::Survey
                | Self::LargestKeys
                | Self::Relay
                | Self::ClaimEnd
                | Self::KeyWait
                | Self::Changes
                | Self::PointWait
        )
    }

    /// Returns whether a node may end this call after some of its ranges, so that the router continues the walk with
    /// another call.
    pub const fn walks_in_steps(self) -> bool {
        matches!(self, Self::FirstKeys | Self::UncountedKeys | Self::TaggedKeys | Self::Count | Self::Remove)
    }

    /// Returns whether the node may apply writes as soon as it receives this call, before it knows whether it has to
    /// wait to respond. If the node then cannot wait, it must not return an error that means "not applied".
    pub const fn writes_at_once(self) -> bool {
        matches!(self, Self::Point | Self::PointWait | Self::PointWith | Self::PointAndBackends | Self::PointAndAge)
    }

    /// Returns whether the call's request is a [`PointRequest`](super::PointRequest) after one byte of options.
    pub const fn has_point_options(self) -> bool {
        matches!(self, Self::PointWith | Self::PointAndBackends | Self::PointAndAge)
    }

    /// Returns whether only nodes may call this method, and routers may not.
    pub const fn is_for_nodes(self) -> bool {
        match self {
            Self::RaftAppend
            | Self::RaftVote
            | Self::RaftSnapshot
            | Self::Consent
            | Self::Announce
            | Self::LeaderSilence
            | Self::PreVote
            | Self::StepDown
            | Self::LogRewound
            | Self::SystemTime
            | Self::Presence
            | Self::CheckTokens
            | Self::StopSignal
            | Self::ReportDisk
            | Self::AgreedTime
            | Self::ProveRelease
            | Self::RenewLease
            | Self::PrepareHandover
            | Self::Replicate
            | Self::ReadNotes
            | Self::Room
            | Self::Decision
            | Self::Intents
            | Self::Settle => true,
            Self::Propose
            | Self::Watch
            | Self::Barrier
            | Self::Leases
            | Self::Audit
            | Self::Revisions
            | Self::JoinObstacle
            | Self::LevelReport
            | Self::Probe
            | Self::Links
            | Self::StopReport
            | Self::Point
            | Self::Scan
            | Self::FirstKeys
            | Self::UncountedKeys
            | Self::TaggedKeys
            | Self::Count
            | Self::Remove
            | Self::Purge
            | Self::Stats
            | Self::Progress
            | Self::Analytics
            | Self::Behind
            | Self::PubSub
            | Self::Release
            | Self::History
            | Self::KeyWait
            | Self::ClaimEnd
            | Self::PointWait
            | Self::DataKey
            | Self::ForeignRows
            | Self::Changes
            | Self::Fence
            | Self::SharedFence
            | Self::SharedRemove
            | Self::PointWith
            | Self::PointAndBackends
            | Self::PointAndAge
            | Self::Simulations
            | Self::Compression
            | Self::Why
            | Self::Diagnosis
            | Self::LargestKeys
            | Self::Relay
            | Self::Survey => false,
        }
    }
}
