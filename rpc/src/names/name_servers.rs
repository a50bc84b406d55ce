//! Tells a deleted name from a failing name server where the C library cannot.
//!
//! glibc reports the result of the last source that it has tried. With `hosts: files dns myhostname`, an outage of DNS thus
//! looks like an unknown name. On such machines the name servers are asked directly, but only whether they work.

use std::{
    fs, io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket},
    time::Duration,
};

use super::record::is_no_such_name;

/// The timeout of one query.
const QUERY_TIMEOUT: Duration = Duration::from_secs(1);

/// The most name servers and search domains that are tried. The C libraries have such limits too.
const SERVERS_MAX: usize = 3;
const DOMAINS_MAX: usize = 6;

/// The response codes with which a name server settles a question (RFC 1035, section 4.1.1).
const NO_ERROR: u8 = 0;
const NAME_ERROR: u8 = 3;

/// Returns the `error` of a lookup of `address` (`host:port`), unless it calls the name unknown while DNS is failing. Blocking.
pub(super) fn real_cause(address: &str, error: io::Error) -> io::Error {
    let read = |path| fs::read_to_string(path).unwrap_or_default();
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    let is_outage = is_no_such_name(&error.to_string())
        && has_source_after_dns(&read("/etc/nsswitch.conf"))
        && NameServers::parse(&read("/etc/resolv.conf")).fail_for(host);
    if is_outage { io::Error::other("the name servers fail or do not respond") } else { error }
}

fn has_source_after_dns(nsswitch: &str) -> bool {
    let hosts = nsswitch.lines().find_map(|line| line.split('#').next()?.trim_start().strip_prefix("hosts:"));
    // A word with `=` is an action, such as `[NOTFOUND=return]`.
    let sources = hosts.unwrap_or_default().split_whitespace().filter(|word| !word.contains('='));
    sources.skip_while(|source| *source != "dns").count() > 1
}

/// The name servers and search domains of `resolv.conf`.
#[derive(Debug, Default, PartialEq, Eq)]
struct NameServers {
    servers: Vec<SocketAddr>,
    domains: Vec<String>,
    /// The number of dots from which a name is first tried as it is, unless that is the default of one.
    ndots: Option<usize>,
}

impl NameServers {
    fn parse(text: &str) -> Self {
        let mut parsed = Self::default();
        for mut words in text.lines().map(str::split_whitespace) {
            match words.next() {
                Some("nameserver") => {
                    let server = words.next().and_then(|word| word.parse::<IpAddr>().ok());
                    parsed.servers.extend(server.map(|server| SocketAddr::new(server, 53)));
                }
                Some("search" | "domain") => {
                    let domains = words.map(|domain| domain.trim_matches('.')).filter(|domain| !domain.is_empty());
                    parsed.domains = domains.take(DOMAINS_MAX).map(str::to_owned).collect();
                }
                Some("options") => {
                    let ndots = words.filter_map(|word| word.strip_prefix("ndots:")?.parse().ok()).next_back();
                    parsed.ndots = ndots.or(parsed.ndots);
                }
                _ => {}
            }
        }
        parsed.servers.truncate(SERVERS_MAX);
        parsed
    }

    /// Returns whether no server settles one of the names that `host` can stand for.
    fn fail_for(&self, host: &str) -> bool {
        // As in glibc, the answer for a name that is first tried as it is outweighs the failures of search domains.
        let is_full = host.ends_with('.') || host.matches('.').count() >= self.ndots.unwrap_or(1);
        let domains = self.domains.iter().filter(|_| !is_full);
        let mut names: Vec<_> = domains.map(|domain| format!("{host}.{domain}")).collect();
        // Some resolvers refuse every name that has a single label.
        if host.contains('.') || names.is_empty() {
            names.push(host.trim_end_matches('.').to_owned());
        }
        let is_settled = |query: &[u8]| self.servers.iter().any(|server| settles(*server, query).unwrap_or(false));
        !self.servers.is_empty() && names.iter().filter_map(|name| query(name)).any(|query| !is_settled(&query))
    }
}

/// Encodes a recursive query for the IPv4 addresses of `name`. Returns `None` if DNS cannot have that name.
fn query(name: &str) -> Option<Vec<u8>> {
    let mut query = [&rand::random::<[u8; 2]>()[..], &[1, 0, 0, 1, 0, 0, 0, 0, 0, 0]].concat();
    for label in name.split('.') {
        query.push(u8::try_from(label.len()).ok().filter(|length| (1..64).contains(length))?);
        query.extend(label.as_bytes());
    }
    query.extend([0, 0, 1, 0, 1]);
    (name.len() <= 253).then_some(query)
}

/// Returns whether `server` says that the queried name exists or that it does not.
fn settles(server: SocketAddr, query: &[u8]) -> io::Result<bool> {
    let any: IpAddr = if server.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0))?;
    socket.set_read_timeout(Some(QUERY_TIMEOUT))?;
    socket.connect(server)?;
    socket.send(query)?;
    let mut response = [0; 512];
    let length = socket.recv(&mut response)?;
    Ok(length >= 4 && response[..2] == query[..2] && matches!(response[3] & 0xf, NO_ERROR | NAME_ERROR))
}

#[cfg(test)]
mod tests {
    use std::thread;

    use super::*;

    const SERVER_FAILURE: u8 = 2;

    /// Returns whether DNS fails for `host` in the search domain `corp`. The only server expects these encoded names, and
    /// responds to each with its code.
    fn fails(host: &str, responses: &[(&[u8], u8)]) -> bool {
        let server = UdpSocket::bind("127.0.0.1:0").unwrap();
        server.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
        let servers = NameServers {
            servers: vec![server.local_addr().unwrap()],
            domains: vec!["corp".to_owned()],
            ndots: Some(2),
        };
        thread::scope(|scope| {
            scope.spawn(|| {
                for (name, code) in responses {
                    let mut message = [0; 512];
                    let (length, sender) = server.recv_from(&mut message).unwrap();
                    assert_eq!(&message[12..length - 5], *name);
                    (message[2], message[3]) = (0x81, 0x80 | code);
                    server.send_to(&message[..length], sender).unwrap();
                }
            });
            servers.fail_for(host)
        })
    }

    #[test]
    fn a_silent_or_failing_server_does_not_delete_a_name() {
        assert!(fails("db", &[]));
        assert!(fails("db.eu", &[(b"\x02db\x02eu\x04corp", NAME_ERROR), (b"\x02db\x02eu", SERVER_FAILURE)]));
    }

    #[test]
    fn a_server_that_knows_no_such_name_is_believed() {
        assert!(!fails("db", &[(b"\x02db\x04corp", NAME_ERROR)]));
        assert!(!fails("db.eu.", &[(b"\x02db\x02eu", NO_ERROR)]));
        assert!(!fails("db.eu.org", &[(b"\x02db\x02eu\x03org", NAME_ERROR)]));
        assert!(!NameServers::default().fail_for("db"));
    }

    #[test]
    fn only_a_source_after_dns_can_hide_its_failure() {
        for (hosts, expected) in [
            ("hosts:  files dns myhostname", true),
            ("hosts: dns files", true),
            ("hosts: files myhostname dns # mdns", false),
            ("#hosts: dns files\nhosts: files dns [NOTFOUND=return]", false),
            ("", false),
        ] {
            assert_eq!(has_source_after_dns(hosts), expected, "{hosts}");
        }
    }

    #[test]
    fn the_servers_and_the_last_search_list_are_read() {
        let parsed = NameServers::parse(
            "# nameserver 192.0.2.9\ndomain old\nnameserver 192.0.2.1\nsearch a.b. . c\noptions ndots:5",
        );
        let servers = vec![([192, 0, 2, 1], 53).into()];
        assert_eq!(parsed, NameServers { servers, domains: vec!["a.b".to_owned(), "c".to_owned()], ndots: Some(5) });
    }
}
