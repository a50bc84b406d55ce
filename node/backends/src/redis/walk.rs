//! Scans all keys of a Redis server or of a Redis Cluster.
//!
//! A `SCAN` cursor is valid only in the process that issued it; in another process, it would skip keys. In a cluster,
//! keys also move with their slots. The cursor of a page therefore identifies the process or cluster layout, and the
//! scan restarts when that has changed. Keys may then be returned twice, but none is missed.

use futures_util::future::join;
use redis::{
    Cmd, FromRedisValue, RedisResult, Value,
    cluster_async::ClusterConnection,
    cluster_routing::{MultipleNodeRoutingInfo, RoutingInfo, SingleNodeRoutingInfo},
};
use xxhash_rust::xxh3::xxh3_64;

use super::{failed, link::info_of};
use crate::error::Error;

const SLOTS: u32 = 16_384;

/// A page of keys, and the cursor for the next page.
pub(super) type KeyPage = (Vec<Vec<u8>>, Option<String>);

#[derive(Clone, Copy, Debug)]
pub(super) struct Search<'a> {
    pub(super) pattern: &'a str,
    /// The `COUNT` hint: the approximate number of keys per page and server.
    pub(super) count: usize,
}

impl Search<'_> {
    /// Builds the `SCAN` command for a cursor. `0` starts a new scan.
    pub(super) fn from(&self, cursor: &str) -> Cmd {
        redis::cmd("SCAN").arg(cursor).arg("MATCH").arg(self.pattern).arg("COUNT").arg(self.count).take()
    }
}

/// Extracts the `SCAN` cursor from the page cursor `after`. Returns `0`, which restarts the scan, if `after` was not
/// issued by the Redis server process `process`.
pub(super) fn cursor_for<'a>(process: &str, after: Option<&'a str>) -> &'a str {
    let after = after.and_then(|after| after.split_once(' '));
    after.filter(|(begun_in, _)| *begun_in == process).map_or("0", |(_, cursor)| cursor)
}

/// Parses a `SCAN` reply, and tags its cursor with the process that issued it.
pub(super) fn parse_page(process: &str, reply: Value) -> RedisResult<KeyPage> {
    let (cursor, names): (String, Vec<Vec<u8>>) = FromRedisValue::from_redis_value(reply)?;
    Ok((names, (cursor != "0").then(|| format!("{process} {cursor}"))))
}

/// Scans one page on all primaries of a cluster. The cursor has the form `<pass> <layout> <host:port=cursor>,…`. While
/// slots are migrating, a second pass over all keys finds those that moved between servers during the first.
pub(super) async fn walk(
    connection: &ClusterConnection,
    after: Option<&str>,
    search: Search<'_>,
) -> Result<KeyPage, Error> {
    let mut parts = after.unwrap_or_default().splitn(3, ' ');
    let mut is_second = parts.next() == Some("2");
    let (before, cursors) = (parts.next().unwrap_or_default(), parts.next().unwrap_or_default());
    let (mut names, mut open) = (Vec::new(), Vec::new());
    let layout = Layout::of(connection).await?;
    let is_same = layout.text == before;
    let replies = match is_same && !cursors.is_empty() {
        true => continue_scan(connection, cursors, search).await,
        false => on_all_primaries(connection, search.from("0")).await,
    };
    is_second &= is_same;
    for (address, reply) in replies.map_err(failed)? {
        let reply = FromRedisValue::from_redis_value(reply);
        let (cursor, found): (String, Vec<Vec<u8>>) = reply.map_err(|error| failed(error.into()))?;
        names.extend(found);
        if cursor != "0" {
            open.push(format!("{address}={cursor}"));
        }
    }
    // Restart the scan if the cluster's layout has changed during this page. A server may have been replaced just
    // before it replied, and would then have misread the cursor.
    let next = if Layout::of(connection).await? != layout {
        Some("1  ".to_owned())
    } else if !open.is_empty() {
        Some(format!("{} {} {}", if is_second { 2 } else { 1 }, layout.text, open.join(",")))
    } else {
        (layout.is_moving && !is_second).then(|| format!("2 {} ", layout.text))
    };
    Ok((names, next))
}

async fn continue_scan(
    connection: &ClusterConnection,
    cursors: &str,
    search: Search<'_>,
) -> RedisResult<Vec<(String, Value)>> {
    let mut replies = Vec::new();
    for (address, cursor) in cursors.split(',').filter_map(|cursor| cursor.rsplit_once('=')) {
        let Some((host, port)) = address.rsplit_once(':') else { continue };
        let server = SingleNodeRoutingInfo::ByAddress { host: host.into(), port: port.parse().unwrap_or(0) };
        let mut connection = connection.clone();
        let reply = connection.route_command(search.from(cursor), RoutingInfo::SingleNode(server)).await?;
        replies.push((address.into(), reply));
    }
    Ok(replies)
}

/// Sends a command to every primary, and returns each reply with the server's address.
async fn on_all_primaries(connection: &ClusterConnection, command: Cmd) -> RedisResult<Vec<(String, Value)>> {
    let all = RoutingInfo::MultiNode((MultipleNodeRoutingInfo::AllMasters, None));
    let Value::Map(servers) = connection.clone().route_command(command, all).await? else { return Ok(Vec::new()) };
    servers.into_iter().map(|(address, reply)| Ok((FromRedisValue::from_redis_value(address)?, reply))).collect()
}

/// Returns the address and the run id of each primary. The list is empty if the user may not run `INFO`.
pub(super) async fn processes(connection: &ClusterConnection) -> Result<Vec<(String, String)>, Error> {
    texts(on_all_primaries(connection, redis::cmd("INFO").arg("server").take()).await, |info| info_of(info, "run_id"))
}

/// The assignment of a cluster's slots to server processes.
#[derive(Debug, PartialEq, Eq)]
struct Layout {
    /// A hash of the layout, as hexadecimal text.
    text: String,
    is_moving: bool,
}

impl Layout {
    /// Queries the current layout. Parts that the user may not query are left out.
    ///
    /// # Errors
    /// `Refused` if some slots are not served, because their keys cannot be listed.
    async fn of(connection: &ClusterConnection) -> Result<Self, Error> {
        let nodes = redis::cmd("CLUSTER").arg("NODES").take();
        let (processes, nodes) = join(processes(connection), on_all_primaries(connection, nodes)).await;
        Self::from_texts(processes?, texts(nodes, own_slots)?)
    }

    /// Builds the layout from the servers' run ids and slots, each paired with the server's address.
    fn from_texts(processes: Vec<(String, String)>, slots: Vec<(String, String)>) -> Result<Self, Error> {
        let served: u32 = slots.iter().map(|(_, slots)| slots.split(' ').map(slots_in).sum::<u32>()).sum();
        if !slots.is_empty() && served != SLOTS {
            let text = format!("only {served} of the cluster's {SLOTS} slots have a server that answers");
            return Err(Error::Refused(text));
        }
        let is_moving = slots.iter().any(|(_, slots)| slots.contains('['));
        let mut parts = [processes, slots].concat();
        parts.sort_unstable();
        Ok(Self { text: format!("{:016x}", xxh3_64(format!("{parts:?}").as_bytes())), is_moving })
    }
}

/// Extracts `part` from each server's reply, with the server's address. Returns an empty list if the command is denied.
fn texts(
    replies: RedisResult<Vec<(String, Value)>>,
    part: fn(&str) -> Option<&str>,
) -> Result<Vec<(String, String)>, Error> {
    let text = |(address, reply)| Some((address, part(&String::from_redis_value(reply).ok()?)?.to_owned()));
    match replies.map_err(failed) {
        Ok(replies) => Ok(replies.into_iter().filter_map(text).collect()),
        Err(error) if error.is_outage() => Err(error),
        Err(_) => Ok(Vec::new()),
    }
}

/// Returns a server's own slots from its `CLUSTER NODES` output, such as `0-5460 5470`, with `[93->-<id>]` for a
/// migrating slot.
fn own_slots(nodes: &str) -> Option<&str> {
    let own = nodes.lines().find(|line| line.split(' ').nth(2).is_some_and(|flags| flags.contains("myself")))?;
    Some(own.splitn(9, ' ').nth(8).unwrap_or_default())
}

fn slots_in(range: &str) -> u32 {
    let number = |text: &str| text.parse::<u32>().ok();
    match range.split_once('-') {
        Some((first, last)) => number(last).zip(number(first)).map_or(0, |(last, first)| last + 1 - first),
        None => number(range).map_or(0, |_| 1),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cursor_is_valid_only_in_the_process_that_issued_it() {
        assert_eq!(cursor_for("a1", Some("a1 17")), "17");
        assert_eq!([cursor_for("b2", Some("a1 17")), cursor_for("a1", None)], ["0", "0"]);
        assert_eq!(
            info_of("# Server\r\nredis_version:7.0.15\r\nrun_id:87ae\r\ntcp_port:1\r\n", "run_id"),
            Some("87ae")
        );
    }

    #[test]
    fn a_cluster_is_scanned_only_if_all_slots_are_served() {
        let nodes = "07c3 127.0.0.1:30004@31004,host4 slave e7d1 0 1426238317239 4 connected\n\
            e7d1 127.0.0.1:30001@31001,host1 myself,master - 0 0 1 connected 0-5460 5462 [93->-292f]\n";
        assert_eq!(own_slots(nodes), Some("0-5460 5462 [93->-292f]"));
        assert_eq!(["0-5460", "5462", "[93->-292f]", ""].map(slots_in), [5_461, 1, 0, 0]);
        let at = |address: &str, text: &str| (address.to_owned(), text.to_owned());
        let layout = |id: &str, last: &str| {
            Layout::from_texts(vec![at("a:1", "r1"), at("b:2", id)], vec![at("a:1", "0-99"), at("b:2", last)])
        };
        let whole = layout("r2", "100-16383").unwrap();
        assert!(!whole.is_moving && whole != layout("r3", "100-16383").unwrap(), "another process has the second part");
        assert!(layout("r2", "100-16383 [100->-a]").unwrap().is_moving);
        assert!(layout("r2", "200-16383").is_err(), "who has slots 100 to 199 is away");
    }
}
