//! Finds the host names of a Redis Cluster's servers, for when the cluster announces IP addresses but the TLS
//! certificates contain names.

use std::{
    collections::{HashMap, HashSet},
    net::IpAddr,
};

use redis::{
    ConnectionAddr, ConnectionInfo, FromRedisValue, RedisResult, Value, aio::ConnectionLike, cluster::NodeAddress,
};

use super::resolver::addresses;

/// A server's announced address and port, and its announced host name, if any.
type Announced = (IpAddr, u16, Option<String>);

/// Maps the IP addresses that a cluster announces to host names. It prefers the name that a server announces itself.
/// Otherwise it uses a host from the URL, if that resolves to this server and to no other.
pub(super) async fn names(
    connection: &mut impl ConnectionLike,
    servers: &[ConnectionInfo],
) -> RedisResult<HashMap<NodeAddress, NodeAddress>> {
    let slots: Vec<Vec<Value>> = redis::cmd("CLUSTER").arg("SLOTS").query_async(connection).await?;
    let announced: Vec<Announced> =
        slots.into_iter().flat_map(|range| range.into_iter().skip(2)).filter_map(server).collect();
    let all: HashSet<IpAddr> = announced.iter().map(|(address, ..)| *address).collect();
    let mut known = HashMap::new();
    for server in servers {
        let ConnectionAddr::TcpTls { host, port, .. } = server.addr() else { continue };
        if host.parse::<IpAddr>().is_ok() {
            continue;
        }
        let found = addresses(host, *port).await.into_iter().flatten().map(|address| address.ip());
        let found: HashSet<IpAddr> = found.filter(|address| all.contains(address)).collect();
        if found.len() == 1 {
            known.extend(found.into_iter().map(|address| (address, host.clone())));
        }
    }
    let name = |(address, port, own): Announced| {
        let host = own.or_else(|| known.get(&address).cloned())?;
        Some((NodeAddress::new(address.to_string(), port), NodeAddress::new(host, port)))
    };
    Ok(announced.into_iter().filter_map(name).collect())
}

/// Parses a `CLUSTER SLOTS` entry, `[address, port, id, [name, value, …]]`. Returns `None` if the server announces a
/// name instead of an IP address.
fn server(server: Value) -> Option<Announced> {
    let mut parts = Vec::<Value>::from_redis_value(server).ok()?.into_iter();
    let address = String::from_redis_value(parts.next()?).ok()?.parse().ok()?;
    let port = u16::from_redis_value(parts.next()?).ok()?;
    let more = parts.nth(1).and_then(|more| HashMap::<String, String>::from_redis_value(more).ok());
    let name = more.and_then(|mut more| more.remove("hostname")).filter(|name| !name.is_empty());
    Some((address, port, name))
}
