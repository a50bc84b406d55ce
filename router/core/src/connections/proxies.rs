//! The proxies that may state a client's address, and the address that they state.
//!
//! Each proxy appends the address of its own peer to `X-Forwarded-For`. Whatever precedes the entry of the outermost trusted
//! proxy comes from the client and proves nothing, so the list is read from the right, up to the first untrusted address.

use std::{
    fmt, io,
    net::{IpAddr, SocketAddr},
    str::FromStr,
    time::Duration,
};

use arc_swap::ArcSwap;
use futures_util::future::join_all;
use ipnet::{IpNet, Ipv4Net};
use tokio::time::{Instant, sleep, timeout};

/// The most entries of a request that are read.
const HOPS_MAX: usize = 32;
/// The interval at which a proxy's name is resolved again, because a container's address changes.
const LOOKUP_INTERVAL: Duration = Duration::from_secs(5);
/// The interval after a failed lookup. A balancer usually starts just after its routers.
const LOOKUP_RETRY: Duration = Duration::from_secs(1);
/// The timeout of a lookup. It allows for two silent name servers, each of which costs five seconds.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(12);
/// How long addresses stay trusted while their name does not resolve. It bridges a lost DNS response, but is short, because
/// another container may get the address of a stopped proxy.
const STALE_MAX: Duration = Duration::from_secs(15);
/// The length of the prefix under which IPv6 holds the IPv4 addresses.
const MAPPED_BITS: u8 = 96;

/// An IP address, a network such as `10.0.0.0/8`, or a host name, whose `X-Forwarded-For` header is believed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrustedProxy(Place);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Place {
    Network(IpNet),
    Host(String),
}

/// The error for a text that is no IP address, network or host name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InvalidProxy;

impl FromStr for TrustedProxy {
    type Err = InvalidProxy;

    fn from_str(text: &str) -> Result<Self, InvalidProxy> {
        if let Some(network) = text.parse().ok().or_else(|| bare_address(text).map(IpNet::from)) {
            return Ok(Self(Place::Network(canonical(network))));
        }
        let is_letter = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
        let name = text.strip_suffix('.').unwrap_or(text);
        let is_name = name.split('.').all(|label| !label.is_empty() && label.bytes().all(is_letter));
        // The resolver would read a mistyped address such as `10.0.1` as `10.0.0.1`.
        let is_numeric = name.rsplit('.').next().is_some_and(|last| last.bytes().all(|byte| byte.is_ascii_digit()));
        (is_name && !is_numeric).then(|| Self(Place::Host(text.to_owned()))).ok_or(InvalidProxy)
    }
}

impl fmt::Display for InvalidProxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a proxy must be an IP address, a network such as 10.0.0.0/8, or a host name")
    }
}

impl std::error::Error for InvalidProxy {}

/// The trusted proxies of a router, with the current addresses of those that are given by name.
#[derive(Debug, Default)]
pub struct Proxies {
    networks: Vec<IpNet>,
    hosts: Vec<Host>,
}

#[derive(Debug)]
struct Host {
    name: String,
    /// Written by [`Proxies::follow`], and read by all workers without a lock.
    addresses: ArcSwap<Vec<IpAddr>>,
}

impl Proxies {
    /// Creates the list. A host name matches nothing until [`Self::follow`] has resolved it.
    pub fn new(proxies: &[TrustedProxy]) -> Self {
        let mut all = Self::default();
        for TrustedProxy(place) in proxies {
            match place {
                Place::Network(network) => all.networks.push(*network),
                Place::Host(name) => all.hosts.push(Host { name: name.clone(), addresses: ArcSwap::default() }),
            }
        }
        all
    }

    /// Returns whether no proxy is trusted.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.networks.is_empty() && self.hosts.is_empty()
    }

    /// Returns the client of a request from `peer` with these `X-Forwarded-For` lines, or `None` if that is the peer
    /// itself. The port is 0 unless the proxy has stated it.
    ///
    /// If the list ends, or has a malformed entry before an untrusted one, the last trusted address is the client.
    pub fn client<'h>(&self, peer: IpAddr, lines: impl DoubleEndedIterator<Item = &'h [u8]>) -> Option<SocketAddr> {
        if !self.trusts(peer.to_canonical()) {
            return None;
        }
        let entries = lines.rev().flat_map(|line| line.rsplit(|byte| *byte == b',')).take(HOPS_MAX);
        let mut client = None;
        for hop in entries.map(<[u8]>::trim_ascii).filter(|entry| !entry.is_empty()).map_while(parse_hop) {
            client = Some(hop);
            if !self.trusts(hop.ip()) {
                break;
            }
        }
        client
    }

    fn trusts(&self, address: IpAddr) -> bool {
        self.networks.iter().any(|network| network.contains(&address))
            || self.hosts.iter().any(|host| host.addresses.load().contains(&address))
    }

    /// Keeps the addresses of the named proxies current. It never completes.
    pub async fn follow(&self) {
        let look_up = |name: String| async move { tokio::net::lookup_host((name, 0)).await.map(Vec::from_iter) };
        join_all(self.hosts.iter().map(|host| host.follow(look_up))).await;
        std::future::pending().await
    }
}

impl Host {
    async fn follow<F: Future<Output = io::Result<Vec<SocketAddr>>>>(&self, look_up: impl Fn(String) -> F) {
        let (mut resolved_at, mut has_warned) = (Instant::now(), false);
        loop {
            let found = timeout(LOOKUP_TIMEOUT, look_up(self.name.clone())).await;
            match found.unwrap_or_else(|elapsed| Err(elapsed.into())) {
                Ok(found) => {
                    self.store(found.iter().map(|found| found.ip().to_canonical()).collect());
                    (resolved_at, has_warned) = (Instant::now(), false);
                    sleep(LOOKUP_INTERVAL).await;
                }
                Err(error) => {
                    if resolved_at.elapsed() >= STALE_MAX && !std::mem::replace(&mut has_warned, true) {
                        self.addresses.store(Default::default());
                        tracing::warn!(
                            proxy = %self.name, %error,
                            "a name in RINGHOLD_TRUSTED_PROXIES does not resolve, so that proxy's X-Forwarded-For header is \
                             ignored; start the proxy or correct the name"
                        );
                    }
                    sleep(LOOKUP_RETRY).await;
                }
            }
        }
    }

    fn store(&self, mut addresses: Vec<IpAddr>) {
        addresses.sort_unstable();
        addresses.dedup();
        if **self.addresses.load() != addresses {
            tracing::info!(proxy = %self.name, ?addresses, "a trusted proxy has new addresses");
            self.addresses.store(addresses.into());
        }
    }
}

/// Parses an entry of `X-Forwarded-For`, which some proxies write with a port.
fn parse_hop(entry: &[u8]) -> Option<SocketAddr> {
    let text = std::str::from_utf8(entry).ok()?;
    let hop: SocketAddr = bare_address(text).map(|address| (address, 0).into()).or_else(|| text.parse().ok())?;
    Some(SocketAddr::new(hop.ip().to_canonical(), hop.port()))
}

/// Parses an IP address without a port. An IPv6 address may be in brackets.
fn bare_address(text: &str) -> Option<IpAddr> {
    match text.strip_prefix('[') {
        Some(rest) => rest.strip_suffix(']')?.parse().ok().map(IpAddr::V6),
        None => text.parse().ok(),
    }
}

/// Converts a network of IPv4-mapped addresses to IPv4, in which form peers are compared.
fn canonical(network: IpNet) -> IpNet {
    match (network, network.addr().to_canonical(), network.prefix_len().checked_sub(MAPPED_BITS)) {
        (IpNet::V6(_), IpAddr::V4(address), Some(bits)) => Ipv4Net::new(address, bits).map_or(network, IpNet::V4),
        _ => network,
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    fn proxies(list: &str) -> Proxies {
        Proxies::new(&list.split(' ').map(|text| text.parse().unwrap()).collect::<Vec<_>>())
    }

    fn client(proxies: &Proxies, peer: &str, lines: &[&[u8]]) -> Option<String> {
        proxies.client(peer.parse().unwrap(), lines.iter().copied()).map(|client| client.to_string())
    }

    #[test]
    fn the_client_is_the_rightmost_untrusted_address() {
        let proxies = proxies("10.0.0.0/8 fd00::/8 ::ffff:172.16.0.0/108 192.168.0.1");
        let cases: [(&[&[u8]], Option<&str>); 16] = [
            (&[], None),
            (&[b""], None),
            (&[b"192.0.2.1"], Some("192.0.2.1:0")),
            (&[b"192.0.2.9, 192.0.2.1,10.1.1.1 ,\tfd00::1, 172.16.3.4,"], Some("192.0.2.1:0")),
            (&[b"192.0.2.9", b"192.0.2.1", b"192.168.0.1"], Some("192.0.2.1:0")),
            (&[b"192.0.2.9, 192.168.0.2"], Some("192.168.0.2:0")),
            (&[b"192.0.2.1:4711, 10.1.1.1:80"], Some("192.0.2.1:4711")),
            (&[b"2001:db8::1"], Some("[2001:db8::1]:0")),
            (&[b"[2001:db8::1]"], Some("[2001:db8::1]:0")),
            (&[b"[2001:db8::1]:4711"], Some("[2001:db8::1]:4711")),
            (&[b"::ffff:192.0.2.1, ::ffff:10.1.1.1"], Some("192.0.2.1:0")),
            (&[b"10.2.2.2, 10.1.1.1"], Some("10.2.2.2:0")),
            (&[b"\xff\"junk, 192.0.2.1"], Some("192.0.2.1:0")),
            (&[b"192.0.2.9, unknown"], None),
            (&[b"192.0.2.9, 192.0.2.1:99999"], None),
            (&[b"192.0.2.9, 192.0.2, 10.1.1.1"], Some("10.1.1.1:0")),
        ];
        for (lines, expected) in cases {
            for peer in ["10.0.0.1", "::ffff:10.0.0.1", "fd00::2"] {
                assert_eq!(client(&proxies, peer, lines).as_deref(), expected, "{lines:?} from {peer}");
            }
            assert_eq!(client(&proxies, "192.0.2.200", lines), None, "{lines:?} from an untrusted peer");
        }
        let endless = format!("192.0.2.1{}", ",10.1.1.1".repeat(HOPS_MAX));
        assert_eq!(client(&proxies, "10.0.0.1", &[endless.as_bytes()]).as_deref(), Some("10.1.1.1:0"));
    }

    #[test]
    fn a_mistyped_address_is_not_taken_for_a_name() {
        for text in ["balancer", "lb-1.example.com.", "my_proxy", "[::1]", "0.0.0.0/0", "10.1.2.3/8"] {
            assert!(text.parse::<TrustedProxy>().is_ok(), "{text}");
        }
        for text in ["", "*", "10.0.1", "10.0.0.256", "10.0.0.0/33", "10.0.0.1:80", "a..b", "a/8", "http://a"] {
            assert_eq!(text.parse::<TrustedProxy>(), Err(InvalidProxy), "{text}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_name_is_trusted_at_the_address_that_it_has_now() {
        let (proxies, address) = (proxies("balancer"), Cell::new(None));
        let look_up = |_| {
            let found = address.get().map(|last: u8| vec![SocketAddr::from(([10, 0, 0, last], 0))]);
            std::future::ready(found.ok_or_else(|| io::Error::other("no such name")))
        };
        let trusted = || [1, 2].map(|last| proxies.trusts([10, 0, 0, last].into()));
        let steps = async {
            for (last, wait, expected) in [
                (None, STALE_MAX * 2, [false, false]),
                (Some(1), LOOKUP_RETRY * 2, [true, false]),
                (Some(2), LOOKUP_INTERVAL * 2, [false, true]),
                (None, LOOKUP_INTERVAL, [false, true]),
                (None, STALE_MAX, [false, false]),
            ] {
                address.set(last);
                sleep(wait).await;
                assert_eq!(trusted(), expected, "{wait:?} after the name pointed to {last:?}");
            }
        };
        tokio::select! {
            () = proxies.hosts[0].follow(look_up) => panic!("the lookups have ended"),
            () = steps => {}
        }
    }
}
