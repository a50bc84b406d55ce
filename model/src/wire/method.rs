//! The calls, and the two kinds of connection that carry them.

/// Version of the frames and the handshake; peers with another one are refused, so nodes of two versions cannot be in one
/// cluster. What messages hold changes without a new one: see `cluster/level.rs`.
pub const PROTOCOL_VERSION: u16 = 4;

/// What a connection is for. Control runs on its own thread and connections, so that load never looks like death.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[repr(u8)]
pub enum Channel {
    /// Raft, bootstrap, watching the state, proposals, barriers.
    Control = 1,
    /// Cache traffic.
    Data = 2,
}

impl Channel {
    /// The channel with this number.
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
        /// One call of the internal protocol.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        #[repr(u8)]
        pub enum Method { $($(#[$doc])* $name = $number),+ }

        impl Method {
            /// The method with this number.
            pub const fn from_u8(value: u8) -> Option<Self> {
                match value { $($number => Some(Self::$name),)+ _ => None }
            }
        }
    };
}

methods! {
    /// openraft's append entries (control).
    RaftAppend = 1,
    /// openraft's vote (control).
    RaftVote = 2,
    /// openraft's snapshot chunk (control).
    RaftSnapshot = 3,
    /// Ask a seed to take part in forming a cluster (control).
    Consent = 4,
    /// A node tells who and where it is, and learns the same (control).
    Announce = 5,
    /// Propose a command, forwarded to the leader (control).
    Propose = 6,
    /// Wait for a newer state (control).
    Watch = 7,
    /// Wait until the node has applied an index (control).
    Barrier = 8,
    /// A node asks the leader for a lease (control).
    Renew = 9,
    /// A new leader asks how long ago an earlier one was last followed (control).
    LeaderSilence = 10,
    /// Who holds a lease, as the leader knows (control).
    Leases = 11,
    /// What administrators did (control).
    Audit = 12,
    /// Whether a voter would vote for another leader now (control).
    PreVote = 13,
    /// A leader makes way for another (control).
    StepDown = 14,
    /// A node asks the leader for a lease, and tells whether it hears it (control).
    RenewLease = 15,
    /// Reads and writes of single keys, one frame a node (data).
    Point = 32,
    /// A page of records in hash order (data).
    Scan = 33,
    /// The first keys in key order (data).
    FirstKeys = 34,
    /// How many records match (data).
    Count = 35,
    /// Remove the records that match (data).
    Remove = 36,
    /// Free the records of older generations and say how many there were (data).
    Purge = 37,
    /// Statistics as all releases tell and read them (data).
    FirstStats = 38,
    /// From node to node: everything that a primary has to say to one member (data).
    Replicate = 39,
    /// What a node holds, and the copies it is filling (data).
    Progress = 40,
    /// How keys are used: what a node has counted (data).
    Analytics = 41,
    /// What records there are: types, prefixes, times to live (data).
    Survey = 42,
    /// From node to node: wait until a copy's own disk has what the copy was told (data).
    Settle = 43,
    /// Statistics (data).
    Stats = 44,
    /// How it stands with what is written behind, and what is to be done with what backends refused (data).
    Behind = 45,
    /// Publish and subscribe (data).
    PubSub = 46,
    /// The first keys in key order of records with tags (data).
    TaggedKeys = 47,
    /// Which release a node runs (data).
    Release = 48,
    /// What a node held at the end of each minute of the last hour (data).
    History = 49,
    /// Wait until somebody else has loaded what is missing (data).
    ClaimEnd = 50,
    /// The leader asks a primary to close ranges to new holds before it hands them over (control).
    PrepareHandover = 16,
    /// Like `Point`, but operations on keys that a transaction holds wait for their turn (data).
    PointWait = 51,
    /// Wait until a key holds a structure of some kind, for the blocking commands. Since level 3 (data).
    KeyWait = 52,
    /// Wrap or unwrap the data key of a backup. Since level 3 (data).
    DataKey = 53,
    /// List the shared backends that hold rows of another cluster. Since level 3 (data).
    ForeignRows = 54,
    /// Read the log of changes, waiting for new entries. Since level 3 (data).
    Changes = 55,
    /// Why a node is in no cluster yet, as an optional text. It is asked before there is a feature level, so callers must accept that
    /// older nodes refuse it (control).
    JoinObstacle = 17,
    /// Raise or lift the fence around a clear or an invalidation. Since level 4 (data).
    Fence = 56,
}

impl Method {
    /// Whether a node may be at it for long, looking at many records or waiting: it is told when its caller gives it up.
    pub const fn may_take_long(self) -> bool {
        matches!(
            self,
            Self::Scan
                | Self::FirstKeys
                | Self::TaggedKeys
                | Self::Count
                | Self::Remove
                | Self::Purge
                | Self::Survey
                | Self::ClaimEnd
                | Self::KeyWait
                | Self::Changes
                | Self::PointWait
        )
    }

    /// Whether a node may have applied writes by the time it knows that the response has to wait. It must not then claim to have done nothing.
    pub const fn writes_at_once(self) -> bool {
        matches!(self, Self::Point | Self::PointWait)
    }

    /// Whether only nodes ask it of each other.
    pub const fn is_for_nodes(self) -> bool {
        match self {
            Self::RaftAppend
            | Self::RaftVote
            | Self::RaftSnapshot
            | Self::Consent
            | Self::Announce
            | Self::Renew
            | Self::LeaderSilence
            | Self::PreVote
            | Self::StepDown
            | Self::RenewLease
            | Self::PrepareHandover
            | Self::Replicate
            | Self::Settle => true,
            Self::Propose
            | Self::Watch
            | Self::Barrier
            | Self::Leases
            | Self::Audit
            | Self::JoinObstacle
            | Self::Point
            | Self::Scan
            | Self::FirstKeys
            | Self::TaggedKeys
            | Self::Count
            | Self::Remove
            | Self::Purge
            | Self::FirstStats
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
            | Self::Survey => false,
        }
    }
}
