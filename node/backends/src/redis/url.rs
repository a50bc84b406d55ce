//! Parses `REDIS_URL`.

use redis::{ConnectionInfo, IntoConnectionInfo, RedisResult, parse_redis_url};

use crate::url_options::{Protection, UrlOptions, normalized};

const WELL_FORMED: &str = "a URL such as redis://user:password@host:port/0, rediss://a,b,c or \
    redis+sentinel://a,b,c/service, with special characters percent-encoded";

/// The parsed URL of a Redis server, a Redis Cluster or a set of sentinels.
pub(crate) struct ServersUrl {
    pub(super) servers: Vec<ConnectionInfo>,
    /// The sentinels' name for the monitored primary.
    pub(super) service: Option<String>,
    /// Whether the URL names a database, even if it is 0.
    pub(super) has_db: bool,
    pub(crate) options: UrlOptions,
}

impl ServersUrl {
    /// Parses a URL. `has_ca_file` says whether `REDIS_CA_FILE` is set, which turns TLS on. The error says what was
    /// expected instead.
    pub(crate) fn parse(text: &str, has_ca_file: bool) -> Result<Self, String> {
        let (base, tail) = text.split_at(text.find(['?', '#']).unwrap_or(text.len()));
        let tail = parse_redis_url(&format!("redis://host/{tail}")).ok_or(WELL_FORMED)?;
        let parts = UrlParts::of(base);
        if parts.hosts.contains('=') || tail.fragment().is_some_and(|hidden| hidden.contains(['=', '@'])) {
            return Err(WELL_FORMED.into());
        }
        let mut options = UrlOptions::default();
        let (mut db, mut protocol) = (parts.rest.trim_matches('/').to_owned(), String::new());
        let (mut user, mut password) = (None, None);
        for (name, value) in tail.query_pairs() {
            match &*normalized(&name) {
                "protocol" => protocol = format!("?protocol={value}"),
                "db" | "database" if value.parse::<u32>().is_ok() && (db.is_empty() || db == value) => {
                    db = value.into()
                }
                "db" | "database" => return Err("one database number, either in the path or in the option `db`".into()),
                "user" | "username" => user = Some(value),
                "password" => password = Some(value),
                _ => options.add(&name, &value)?,
            }
        }
        let mut rest = format!("{db}{protocol}");
        if options.certificate_file.is_some() != options.key_file.is_some() {
            return Err("both ssl_certfile and ssl_keyfile, or neither".into());
        }
        let verifies = has_ca_file || options.ca_file.is_some() || options.protection() > Some(Protection::Required);
        if let Some(fragment) = tail.fragment().filter(|_| !verifies) {
            rest = format!("{rest}#{fragment}");
        }
        let needs_tls = verifies || options.key_file.is_some() || options.protection() == Some(Protection::Required);
        let parts = UrlParts { scheme: if needs_tls { "rediss" } else { parts.scheme }, rest: &rest, ..parts };
        // As in redis-py, the credentials before the host override those in the options.
        let with_credentials = |server: ConnectionInfo| {
            let mut redis = server.redis_settings().clone();
            if let Some(user) = user.as_ref().filter(|user| !user.is_empty() && redis.username().is_none()) {
                redis = redis.set_username(user);
            }
            if let Some(password) = password.as_ref().filter(|text| !text.is_empty() && redis.password().is_none()) {
                redis = redis.set_password(password);
            }
            server.set_redis_settings(redis)
        };
        let servers = parts.servers().map_err(|_| WELL_FORMED)?.into_iter().map(with_credentials).collect();
        Ok(Self { servers, service: parts.service.map(Into::into), has_db: !db.is_empty(), options })
    }
}

/// The parts of `redis[s][+sentinel]://[user:password@]host[:port][,host[:port]…][/service][/db]`.
#[derive(Debug, PartialEq, Eq)]
struct UrlParts<'a> {
    scheme: &'a str,
    /// The user and password, including the trailing `@`.
    user: &'a str,
    hosts: &'a str,
    /// The sentinels' name for the monitored primary.
    service: Option<&'a str>,
    rest: &'a str,
}

impl<'a> UrlParts<'a> {
    fn of(url: &'a str) -> Self {
        let (scheme, rest) = url.split_once("://").unwrap_or(("", url));
        let (user, rest) = rest.split_at(rest.rfind('@').map_or(0, |at| at + 1));
        let (hosts, rest) = rest.split_once('/').unwrap_or((rest, ""));
        match scheme.strip_suffix("+sentinel") {
            Some(scheme) => {
                let (service, rest) = rest.split_once('/').unwrap_or((rest, ""));
                Self { scheme, user, hosts, service: Some(service), rest }
            }
            None => Self { scheme, user, hosts, service: None, rest },
        }
    }

    fn servers(&self) -> RedisResult<Vec<ConnectionInfo>> {
        let Self { scheme, user, rest, .. } = self;
        let server = |host: &str| {
            let has_port = host.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
            let port = if self.service.is_some() && !has_port { ":26379" } else { "" };
            format!("{scheme}://{user}{host}{port}/{rest}").into_connection_info()
        };
        self.hosts.split(',').map(server).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_names_a_server_a_cluster_or_sentinels() {
        let hosts = |url| {
            let servers = UrlParts::of(url).servers().unwrap();
            servers.iter().map(|server| server.addr().to_string()).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(hosts("redis://me:p@ss@a"), "a:6379");
        assert_eq!(hosts("rediss://a:1,b/3"), "a:1 b:6379");
        assert_eq!(hosts("redis+sentinel://a,b:5/main/3"), "a:26379 b:5");
        let parts = UrlParts::of("rediss+sentinel://:pw@a,b/main/3");
        let expected = UrlParts { scheme: "rediss", user: ":pw@", hosts: "a,b", service: Some("main"), rest: "3" };
        assert_eq!(parts, expected);
        for url in ["redis://", "redis://a,,b", "redis://a/x", "redis://0.0.0.0"] {
            assert!(UrlParts::of(url).servers().is_err(), "{url}");
        }
    }

    #[test]
    fn an_option_that_asks_for_tls_turns_it_on_for_every_host() {
        for rest in [
            "a?ssl=true",
            "a,b/1?tls=1",
            "a?verifyPeer=FULL",
            "a?ssl_cert_reqs=required#insecure",
            "a/?ssl_ca_certs=/ca.pem",
        ] {
            for server in ServersUrl::parse(&format!("redis://{rest}"), false).unwrap().servers {
                assert!(matches!(server.addr(), redis::ConnectionAddr::TcpTls { insecure: false, .. }), "{rest}");
            }
        }
        let url = ServersUrl::parse("redis+sentinel://a/main?timeout=1", false).unwrap();
        assert_eq!((url.service.as_deref(), url.options.warnings("").len()), (Some("main"), 1));
        assert!(ServersUrl::parse("redis://a:6380,ssl=true", false).is_err());
        let with_ca_file = ServersUrl::parse("redis://a", true).unwrap();
        assert!(matches!(with_ca_file.servers[0].addr(), redis::ConnectionAddr::TcpTls { insecure: false, .. }));
    }

    #[test]
    fn an_option_that_places_the_rows_is_honoured_or_refused() {
        for url in ["redis://a?db=3", "redis://a/3?DB=3", "redis+sentinel://a/main?database=3&protocol=resp3"] {
            assert_eq!(ServersUrl::parse(url, false).unwrap().servers[0].redis_settings().db(), 3, "{url}");
        }
        let url = ServersUrl::parse("redis://a?username=me&password=p%40ss", false).unwrap();
        let settings = url.servers[0].redis_settings();
        assert_eq!((settings.username(), settings.password()), (Some("me"), Some("p@ss")));
        for rest in ["/1?db=3", "?db=three", "?keyPrefix=shop", "?sentinelMasterId=main", "?timeout=1;db=3"] {
            assert!(ServersUrl::parse(&format!("redis://a{rest}"), false).is_err(), "{rest}");
        }
    }
}
