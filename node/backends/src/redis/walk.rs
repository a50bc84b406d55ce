//! A walk through all names of a server, or of all servers of a cluster.
//!
//! Each process of Redis has an order of its own, so that a place in the walk means nothing to the next one: there, names would be left
//! out. And on a cluster names move with their slots. Therefore the text that says where a walk goes on names what it goes through, and
//! where that is no longer so it begins anew. Names come more than once then, but none is missing.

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

/// Names that were found, and where it goes on.
pub(super) type Names = (Vec<Vec<u8>>, Option<String>);

#[derive(Clone, Copy, Debug)]
pub(super) struct Search<'a> {
    pub(super) pattern: &'a str,
    /// About so many names at a time, of each server.
    pub(super) count: usize,
}

impl Search<'_> {
    /// Asks for the names from a place on; `0`: from the beginning.
    pub(super) fn from(&self, place: &str) -> Cmd {
        redis::cmd("SCAN").arg(place).arg("MATCH").arg(self.pattern).arg("COUNT").arg(self.count).take()
    }
}

/// Where to go on in this process. What was begun in another one begins anew.
pub(super) fn place_in<'a>(process: &str, after: Option<&'a str>) -> &'a str {
    let after = after.and_then(|after| after.split_once(' '));
    after.filter(|(begun_in, _)| *begun_in == process).map_or("0", |(_, place)| place)
}

/// What a process says to a `SCAN`.
pub(super) fn found_in(process: &str, reply: Value) -> RedisResult<Names> {
    let (place, names): (String, Vec<Vec<u8>>) = FromRedisValue::from_redis_value(reply)?;
    Ok((names, (place != "0").then(|| format!("{process} {place}"))))
}

/// Goes through all primaries at once. Where it goes on is `<round> <layout> <host:port=place>,…`. While slots are being moved there are
/// two rounds: who went from one server to another between two looks of the first is found in the second.
pub(super) async fn walk(
    connection: &ClusterConnection,
    after: Option<&str>,
    search: Search<'_>,
) -> Result<Names, Error> {
    let mut parts = after.unwrap_or_default().splitn(3, ' ');
    let mut is_second = parts.next() == Some("2");
    let (before, places) = (parts.next().unwrap_or_default(), parts.next().unwrap_or_default());
    let (mut names, mut open) = (Vec::new(), Vec::new());
    let layout = Layout::of(connection).await?;
    let is_same = layout.text == before;
    let replies = match is_same && !places.is_empty() {
        true => look_on(connection, places, search).await,
        false => everywhere(connection, search.from("0")).await,
    };
    is_second &= is_same;
    for (address, reply) in replies.map_err(failed)? {
        let reply = FromRedisValue::from_redis_value(reply);
        let (place, found): (String, Vec<Vec<u8>>) = reply.map_err(|error| failed(error.into()))?;
        names.extend(found);
        if place != "0" {
            open.push(format!("{address}={place}"));
        }
    }
    // What answered is known only now: a server may have been replaced just before.
    let next = if Layout::of(connection).await? != layout {
        Some("1  ".to_owned())
    } else if !open.is_empty() {
        Some(format!("{} {} {}", if is_second { 2 } else { 1 }, layout.text, open.join(",")))
    } else {
        (layout.is_moving && !is_second).then(|| format!("2 {} ", layout.text))
    };
    Ok((names, next))
}

async fn look_on(
    connection: &ClusterConnection,
    places: &str,
    search: Search<'_>,
) -> RedisResult<Vec<(String, Value)>> {
    let mut replies = Vec::new();
    for (address, place) in places.split(',').filter_map(|place| place.rsplit_once('=')) {
        let Some((host, port)) = address.rsplit_once(':') else { continue };
        let server = SingleNodeRoutingInfo::ByAddress { host: host.into(), port: port.parse().unwrap_or(0) };
        let mut connection = connection.clone();
        let reply = connection.route_command(search.from(place), RoutingInfo::SingleNode(server)).await?;
        replies.push((address.into(), reply));
    }
    Ok(replies)
}

/// What each primary says, with its address.
async fn everywhere(connection: &ClusterConnection, command: Cmd) -> RedisResult<Vec<(String, Value)>> {
    let all = RoutingInfo::MultiNode((MultipleNodeRoutingInfo::AllMasters, None));
    let Value::Map(servers) = connection.clone().route_command(command, all).await? else { return Ok(Vec::new()) };
    servers.into_iter().map(|(address, reply)| Ok((FromRedisValue::from_redis_value(address)?, reply))).collect()
}

/// Which processes have which slots of a cluster.
#[derive(Debug, PartialEq, Eq)]
struct Layout {
    /// The same for the same layout.
    text: String,
    is_moving: bool,
}

impl Layout {
    /// What the user may not ask for is left out.
    ///
    /// # Errors
    /// `Refused`: slots are not served, so that nobody knows which names they have.
    async fn of(connection: &ClusterConnection) -> Result<Self, Error> {
        let info = redis::cmd("INFO").arg("server").take();
        let nodes = redis::cmd("CLUSTER").arg("NODES").take();
        let (info, nodes) = join(everywhere(connection, info), everywhere(connection, nodes)).await;
        Self::from_texts(texts(info, |info| info_of(info, "run_id"))?, texts(nodes, own_slots)?)
    }

    /// By the run ids and slots of the servers, each with its address.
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

/// A part of what each server says, with its address; nothing where the user may not ask.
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

/// The slots of the server that gave this list of all servers: `0-5460 5470`, and `[93->-<id>]` for one that is being moved.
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
    fn a_place_counts_only_in_the_process_that_gave_it() {
        assert_eq!(place_in("a1", Some("a1 17")), "17");
        assert_eq!([place_in("b2", Some("a1 17")), place_in("a1", None)], ["0", "0"]);
        assert_eq!(
            info_of("# Server\r\nredis_version:7.0.15\r\nrun_id:87ae\r\ntcp_port:1\r\n", "run_id"),
            Some("87ae")
        );
    }

    #[test]
    fn a_cluster_is_looked_through_only_where_all_slots_are_served() {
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
