//! Connects to the single server, cluster or sentinel-managed primary that a Redis URL names.

use std::{io, path::Path, time::Duration};

use redis::{
    AsyncConnectionConfig, Client, ClientTlsConfig, ConnectionAddr, ConnectionInfo, ErrorKind, FromRedisValue,
    RedisResult, TlsCertificates,
    cluster::ClusterClient,
    cluster_routing::{RoutingInfo, SingleNodeRoutingInfo},
};
use ringhold_rpc::tls::PemFile;
use tokio::time::timeout;

use super::{
    link::{CONNECT_TIMEOUT_MAX, Connection, info_of},
    names::names,
    resolver::Resolver,
    sentinels::{Primary, Sentinels},
    url::ServersUrl,
};
use crate::{
    settings::RedisSettings,
    time_limit,
    url_options::{UrlOptions, invalid},
};

/// Maximum number of retries of a command after a slot migration or failover. After that, the call fails.
const REDIRECTIONS_MAX: u32 = 4;
/// Timeout for connecting to one server of a cluster. It is short, because an unresponsive server delays a connection
/// attempt by twice this time.
const MEMBER_CONNECT_TIMEOUT: Duration = Duration::from_millis(500);
/// Response timeout on a cluster. Callers time out earlier, so this only cleans up abandoned requests.
const RESPONSE_TIMEOUT: Duration = time_limit::MAX;

pub(super) struct Servers {
    /// A single server, or the seeds of a cluster. With sentinels, only the credentials and the use of TLS count.
    servers: Vec<ConnectionInfo>,
    certificates: Option<TlsCertificates>,
    pub(super) sentinels: Option<Sentinels>,
}

impl std::fmt::Debug for Servers {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Servers")
    }
}

impl Servers {
    pub(super) fn new(settings: &RedisSettings) -> io::Result<Self> {
        let url = ServersUrl::parse(&settings.url, settings.ca_file.is_some())
            .map_err(|expected| invalid("REDIS_URL", &expected))?;
        let certificates = certificates(settings, &url.options)?;
        // The URL's credentials are sent to the sentinels, and also to the servers unless `REDIS_PASSWORD` overrides
        // the password.
        let sentinel = |server: &ConnectionInfo| {
            let server = server.clone().set_redis_settings(server.redis_settings().clone().set_db(0));
            client(server, certificates.as_ref())
                .map_err(|error| invalid("REDIS_URL", &format!("usable TLS settings: {error}")))
        };
        let sentinels = match &url.service {
            Some(service) => {
                Some(Sentinels::new(service, url.servers.iter().map(sentinel).collect::<io::Result<_>>()?))
            }
            None => None,
        };
        let servers = url
            .servers
            .into_iter()
            .map(|server| with_defaults(server, settings, url.has_db, sentinels.is_some()))
            .collect();
        Ok(Self { servers, certificates, sentinels })
    }

    /// Connects, and also returns the `INFO` output of the server or of any one cluster member. It is empty if the user
    /// may not run `INFO`. `primary` is the server that the sentinels name, if there are any.
    pub(super) async fn connect(&self, primary: Option<&Primary>) -> RedisResult<(Connection, String)> {
        // No response timeout is set, because every caller has its own deadline.
        let config = AsyncConnectionConfig::new()
            .set_connection_timeout(Some(CONNECT_TIMEOUT_MAX))
            .set_response_timeout(None)
            .set_dns_resolver(Resolver);
        let Self { servers, certificates, .. } = self;
        let connect = async |server: &ConnectionInfo| {
            client(server.clone(), certificates.as_ref())?.get_multiplexed_async_connection_with_config(&config).await
        };
        if let Some((primary, first)) = primary.zip(servers.first()) {
            let (host, port) = primary.address.clone();
            let address = match first.addr() {
                ConnectionAddr::Tcp(..) => ConnectionAddr::Tcp(host, port),
                _ => ConnectionAddr::TcpTls { host, port, insecure: false, tls_params: None },
            };
            let mut connection = connect(&first.clone().set_addr(address)).await?;
            let info: String = redis::cmd("INFO").query_async(&mut connection).await.unwrap_or_default();
            // A replica may lag, and a row that it lacks would be taken for a lost one.
            let role = match info_of(&info, "role") {
                Some(role) => role.to_owned(),
                None => {
                    let role: Vec<redis::Value> = redis::cmd("ROLE").query_async(&mut connection).await?;
                    role.into_iter().next().map(String::from_redis_value).transpose()?.unwrap_or_default()
                }
            };
            if role != "master" {
                return Err((ErrorKind::Io, "the server that the sentinels name is not a primary").into());
            }
            return Ok((Connection::One(connection), info));
        }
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
            .async_dns_resolver(Resolver)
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

fn client(server: ConnectionInfo, certificates: Option<&TlsCertificates>) -> RedisResult<Client> {
    match certificates {
        Some(certificates) => Client::build_with_tls(server, certificates.clone()),
        None => Client::open(server),
    }
}

/// Reads the CA file and the client certificate. Returns `None` if there is neither.
fn certificates(settings: &RedisSettings, options: &UrlOptions) -> io::Result<Option<TlsCertificates>> {
    fn in_url(path: &str) -> PemFile<'_> {
        PemFile { setting: "REDIS_URL", path: Path::new(path) }
    }
    let read = |file: PemFile<'_>| file.text().map(String::into_bytes).map_err(io::Error::other);
    // Validate certificates here, because the Redis client does not report what is wrong with them.
    let validated = |file: PemFile<'_>| file.certificates().map_err(io::Error::other).and_then(|_| read(file));
    let ca_file = settings.ca_file.as_deref().map(|path| PemFile { setting: "REDIS_CA_FILE", path });
    let root_cert = ca_file.or(options.ca_file.as_deref().map(in_url)).map(validated).transpose()?;
    let client_tls = match options.certificate_file.as_ref().zip(options.key_file.as_ref()) {
        Some((certificate, key)) => {
            Some(ClientTlsConfig { client_cert: validated(in_url(certificate))?, client_key: read(in_url(key))? })
        }
        None => None,
    };
    Ok((root_cert.is_some() || client_tls.is_some()).then_some(TlsCertificates { client_tls, root_cert }))
}

/// Fills in the database and password from the settings where the URL has none.
fn with_defaults(
    server: ConnectionInfo,
    settings: &RedisSettings,
    has_db: bool,
    overrides_password: bool,
) -> ConnectionInfo {
    let mut redis = server.redis_settings().clone();
    if !has_db {
        redis = redis.set_db(settings.db);
    }
    if let Some(password) = settings.password.as_ref().filter(|_| overrides_password || redis.password().is_none()) {
        redis = redis.set_password(password);
    }
    server.set_redis_settings(redis)
}
