//! Parses a Redis URL and connects to the single server, cluster or sentinel-managed primary that it names.

use std::{io, path::PathBuf, time::Duration};

use redis::{
    AsyncConnectionConfig, Client, ConnectionAddr, ConnectionInfo, FromRedisValue, IntoConnectionInfo, RedisResult,
    TlsCertificates, TlsMode,
    cluster::ClusterClient,
    cluster_routing::{RoutingInfo, SingleNodeRoutingInfo},
    sentinel::{SentinelClient, SentinelClientBuilder, SentinelServerType},
};
use ringhold_rpc::tls::PemFile;
use tokio::{sync::Mutex, time::timeout};

use super::{
    link::{CONNECT_TIMEOUT, Connection, info_of},
    names::names,
};
use crate::settings::RedisSettings;

/// Maximum number of retries of a command after a slot migration or failover. After that, the call fails.
const REDIRECTIONS_MAX: u32 = 4;
/// Timeout for connecting to one server of a cluster. It is short, because an unresponsive server delays a connection
/// attempt by twice this time.
const MEMBER_CONNECT_TIMEOUT: Duration = Duration::from_millis(500);
/// Response timeout on a cluster. Callers time out earlier, so this only cleans up abandoned requests.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) enum Servers {
    /// A single server, or the seeds of a cluster.
    Named(Vec<ConnectionInfo>, Option<TlsCertificates>),
    /// Sentinels, which are asked for the current primary.
    Sentinel(Box<Mutex<SentinelClient>>),
}

impl std::fmt::Debug for Servers {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Servers")
    }
}

impl Servers {
    pub(super) fn new(settings: &RedisSettings) -> io::Result<Self> {
        let authorities = |path: &PathBuf| {
            let file = PemFile { setting: "REDIS_CA_FILE", path };
            // Validate the file here, because the Redis client does not report what is wrong with it.
            let text = file.certificates().and_then(|_| file.text()).map_err(io::Error::other)?;
            Ok::<_, io::Error>(TlsCertificates { client_tls: None, root_cert: Some(text.into_bytes()) })
        };
        let certificates = settings.ca_file.as_ref().map(authorities).transpose()?;
        let parts = UrlParts::of(&settings.url);
        let servers = parts.servers().and_then(|servers| match parts.service {
            Some(service) => with_sentinels(&servers, service, settings, certificates),
            None => Ok(Self::Named(
                servers.into_iter().map(|server| with_defaults(server, settings)).collect(),
                certificates,
            )),
        });
        servers.map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, error))
    }

    /// Connects, and also returns the `INFO` output of the server or of any one cluster member. It is empty if the user
    /// may not run `INFO`.
    pub(super) async fn connect(&self) -> RedisResult<(Connection, String)> {
        // No response timeout is set, because every caller has its own deadline.
        let config =
            AsyncConnectionConfig::new().set_connection_timeout(Some(CONNECT_TIMEOUT)).set_response_timeout(None);
        let (servers, certificates) = match self {
            Self::Named(servers, certificates) => (servers, certificates),
            Self::Sentinel(sentinels) => {
                let primary = sentinels.lock().await.async_get_client().await?;
                let mut connection = primary.get_multiplexed_async_connection_with_config(&config).await?;
                let info = redis::cmd("INFO").query_async(&mut connection).await.unwrap_or_default();
                return Ok((Connection::One(connection), info));
            }
        };
        let connect = async |server: &ConnectionInfo| {
            let client = match certificates {
                Some(certificates) => Client::build_with_tls(server.clone(), certificates.clone())?,
                None => Client::open(server.clone())?,
            };
            client.get_multiplexed_async_connection_with_config(&config).await
        };
        if let [server] = &servers[..] {
            let mut connection = connect(server).await?;
            // Managed services give a whole cluster one host name, so detect a cluster with `INFO`. If that is denied,
            // assume a single server.
            let info: String = redis::cmd("INFO").query_async(&mut connection).await.unwrap_or_default();
            if info_of(&info, "cluster_enabled") != Some("1") {
                return Ok((Connection::One(connection), info));
            }
        }
        let mut cluster = ClusterClient::builder(servers.iter().cloned())
            .connection_timeout(MEMBER_CONNECT_TIMEOUT)
            .response_timeout(RESPONSE_TIMEOUT)
            .retries(REDIRECTIONS_MAX);
        if let Some(certificates) = certificates {
            cluster = cluster.certs(certificates.clone());
        }
        for server in servers.iter().filter(|server| matches!(server.addr(), ConnectionAddr::TcpTls { .. })) {
            // For TLS, look up the host names of the cluster's servers. Every server knows all the others, so ask only
            // the first one that is reachable.
            let Ok(Ok(mut connection)) = timeout(MEMBER_CONNECT_TIMEOUT, connect(server)).await else { continue };
            cluster = cluster.node_address_map(names(&mut connection, servers).await?);
            break;
        }
        let mut connection = cluster.build()?.get_async_connection().await?;
        let anyone = RoutingInfo::SingleNode(SingleNodeRoutingInfo::Random);
        let info = connection.route_command(redis::cmd("INFO"), anyone).await;
        let info = info.and_then(|info| Ok(String::from_redis_value(info)?)).unwrap_or_default();
        Ok((Connection::Cluster(connection), info))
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

/// Fills in the database and password from the settings where the URL has none.
fn with_defaults(server: ConnectionInfo, settings: &RedisSettings) -> ConnectionInfo {
    let mut redis = server.redis_settings().clone();
    if redis.db() == 0 {
        redis = redis.set_db(settings.db);
    }
    if let Some(password) = settings.password.as_ref().filter(|_| redis.password().is_none()) {
        redis = redis.set_password(password);
    }
    server.set_redis_settings(redis)
}

/// Builds the sentinel client. The URL's credentials are sent to the sentinels, and also to the servers unless
/// `REDIS_PASSWORD` overrides the password.
fn with_sentinels(
    sentinels: &[ConnectionInfo],
    service: &str,
    settings: &RedisSettings,
    certificates: Option<TlsCertificates>,
) -> RedisResult<Servers> {
    let addresses = sentinels.iter().map(|sentinel| sentinel.addr().clone());
    let mut client = SentinelClientBuilder::new(addresses, service, SentinelServerType::Master)?;
    if let Some(first) = sentinels.first().map(ConnectionInfo::redis_settings) {
        client = client.set_client_to_redis_db(if first.db() == 0 { settings.db } else { first.db() });
        if let Some(name) = first.username() {
            client = client.set_client_to_sentinel_username(name).set_client_to_redis_username(name);
        }
        if let Some(password) = first.password() {
            client = client.set_client_to_sentinel_password(password).set_client_to_redis_password(password);
        }
    }
    if let Some(password) = &settings.password {
        client = client.set_client_to_redis_password(password);
    }
    if settings.url.starts_with("rediss") {
        client = client.set_client_to_redis_tls_mode(TlsMode::Secure);
    }
    if let Some(certificates) = certificates {
        client = client
            .set_client_to_sentinel_certificates(certificates.clone())
            .set_client_to_redis_certificates(certificates);
    }
    Ok(Servers::Sentinel(Box::new(Mutex::new(client.build()?))))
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
}
