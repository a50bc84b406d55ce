//! The parties of the proxied network, and the faults that can be injected between them.

use std::time::Duration;

/// One end of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Party {
    /// A node, by its index in the fleet.
    Node(usize),
    /// A router, by its index in the fleet.
    Router(usize),
    /// The test process, or any other unregistered process.
    Other,
}

/// The treatment of the traffic from one party to another.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Rule {
    /// Data is forwarded immediately.
    #[default]
    Pass,
    /// Data is held back and delivered when the rule ends, as TCP does after a partition. Connections stay open, and
    /// new ones appear to open.
    Hold,
    /// Data is dropped. A connection that has lost data is reset when it is next used after the rule ends.
    Lose,
    /// Connections are reset immediately.
    Reset,
    /// Data is delayed, but stays in order.
    Delay {
        /// The minimum delay.
        by: Duration,
        /// The maximum of an additional random delay.
        jitter: Duration,
    },
    /// Each connection carries at most this many bytes per second.
    Throttle(u32),
    /// Like `Throttle`, but the proxy buffers nothing, so the sender feels the full link at once.
    Bottleneck(u32),
}
