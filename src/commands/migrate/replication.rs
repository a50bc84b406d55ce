//! Checks that a source which is a Redis replica is in sync with its primary, and stays so while it is read.

use std::time::{Duration, Instant};

use super::{
    doubts::Doubts,
    info::{Info, hello},
    source::Connection,
};
use crate::{cli::Doubt, failure::Failure};

/// How often the replication state is read during a scan.
const CHECK_EVERY: Duration = Duration::from_millis(100);

/// The replication state of one server. It is read on the connection that reads the keys, because a load balancer may
/// route another connection to another replica.
#[derive(Debug)]
pub(super) struct Replication {
    /// The last reply to `INFO replication`, or `None` if the server refuses `INFO`.
    last: Option<Info>,
    checked_at: Instant,
}

impl Replication {
    pub(super) async fn start(server: &mut Connection, doubts: &mut Doubts) -> Result<Self, Failure> {
        let last = Info::read(server, "replication").await?;
        let role = match last.as_ref().and_then(|info| info.get("role")) {
            Some(role) => Some(role.to_owned()),
            None => hello(server, "role").await?,
        };
        match last.as_ref().and_then(|info| info.get("master_link_status")) {
            Some("up") => {}
            Some(_) => doubts.add(Doubt::Replica, DISCONNECTED),
            None if matches!(role.as_deref(), Some("slave" | "replica")) => doubts.add(
                Doubt::Replica,
                "the source is a replica, and only INFO could show that it is in sync with its primary; allow the user +info",
            ),
            None => {}
        }
        Ok(Self { last, checked_at: Instant::now() })
    }

    pub(super) fn is_due(&self) -> bool {
        self.checked_at.elapsed() >= CHECK_EVERY
    }

    /// Compares the server's state with that of the previous check.
    pub(super) async fn check(&mut self, server: &mut Connection, doubts: &mut Doubts) -> Result<(), Failure> {
        let Some(before) = &self.last else { return Ok(()) };
        let now = Info::read(server, "replication").await?;
        let reason = now.as_ref().map_or(Some("the source stopped answering INFO"), |now| interruption(before, now));
        if let Some(reason) = reason {
            doubts.add(Doubt::Replica, reason);
        }
        (self.last, self.checked_at) = (now, Instant::now());
        Ok(())
    }
}

const DISCONNECTED: &str =
    "the source is a replica that is not connected to its primary, so its keys may be old or incomplete";

/// Returns the reason why a server's keys may have been stale or replaced between two replies to `INFO replication`, if
/// there is one.
fn interruption(before: &Info, now: &Info) -> Option<&'static str> {
    match now.get("master_link_status") {
        _ if before.get("role") != now.get("role") => Some("the source changed its role while it was read"),
        None => None,
        Some("up") if has_resynchronised(before, now) => {
            Some("the source is a replica that replaced its keys in a full synchronisation while it was read")
        }
        Some("up") => None,
        Some(_) => Some(DISCONNECTED),
    }
}

/// Returns whether a Redis replica has done a full synchronisation between two replies to `INFO replication`.
///
/// A replica has no counter for this, so two signs are used:
/// - The backlog's first offset has moved although the backlog is not full, so a new backlog was started.
/// - The replication id has changed, and the old id is not in `master_replid2`, where a partial synchronisation with a
///   new primary would have put it.
fn has_resynchronised(before: &Info, now: &Info) -> bool {
    let has_changed = |field| before.get(field) != now.get(field);
    let size = before.number("repl_backlog_size").min(now.number("repl_backlog_size"));
    let has_new_backlog = has_changed("repl_backlog_first_byte_offset") && now.number("repl_backlog_histlen") < size;
    has_new_backlog || (has_changed("master_replid") && before.get("master_replid") != now.get("master_replid2"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn replica(ids: [&str; 2], first_byte: u64, length: u64) -> Info {
        Info::parse(&format!(
            "role:slave\r\nmaster_link_status:up\r\nmaster_replid:{}\r\nmaster_replid2:{}\r\nrepl_backlog_size:1000\r\n\
             repl_backlog_first_byte_offset:{first_byte}\r\nrepl_backlog_histlen:{length}\r\n",
            ids[0], ids[1]
        ))
    }

    #[test]
    fn a_full_synchronisation_is_told_from_writes_and_from_a_failover_of_the_primary() {
        let before = replica(["a", "0"], 1, 500);
        for (now, is_interrupted) in [
            (replica(["a", "0"], 1, 900), false),
            (replica(["a", "0"], 7_000, 1_000), false),
            (replica(["b", "a"], 1, 600), false),
            (replica(["a", "0"], 7_000, 20), true),
            (replica(["b", "0"], 1, 600), true),
            (Info::parse("role:slave\nmaster_link_status:down"), true),
            (Info::parse("role:master"), true),
        ] {
            assert_eq!(interruption(&before, &now).is_some(), is_interrupted, "{now:?}");
        }
        // A primary generates a new replication id when its first replica connects.
        let primary = |id| Info::parse(&format!("role:master\nmaster_replid:{id}"));
        assert_eq!(interruption(&primary("a"), &primary("b")), None);
    }
}
