//! The address and credentials of the source, and connections to its servers.
//!
//! No message may contain the URL or any part of it but the host and port, because it may hold the password.

use std::{fmt, path::Path, time::Duration};

use percent_encoding::percent_decode_str;
use redis::{
    AsyncConnectionConfig, Client, ClientTlsConfig, Cmd, ConnectionAddr, ErrorKind, IntoConnectionInfo, Pipeline,
    RedisConnectionInfo, RedisError, TlsCertificates, Value, aio::MultiplexedConnection,
};
use reqwest::Url;
use ringhold_rpc::tls::PemFile;

use crate::{cli::MigrateArgs, failure::Failure};

/// The environment variable for a password that is not in the URL.
pub(super) const PASSWORD_VARIABLE: &str = "RINGHOLD_SOURCE_PASSWORD";
const DEFAULT_PORT: u16 = 6379;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// The host and port of one server.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Address {
    pub(super) host: String,
    pub(super) port: u16,
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { host, port } = self;
        if host.contains(':') { write!(f, "[{host}]:{port}") } else { write!(f, "{host}:{port}") }
    }
}

/// A Redis server or cluster.
pub(super) struct Source {
    /// The server that the URL names.
    pub(super) address: Address,
    /// The database that the URL names.
    pub(super) database: Option<u32>,
    login: RedisConnectionInfo,
    /// The TLS certificates, or `None` for a plain connection.
    certificates: Option<TlsCertificates>,
    timeout: Duration,
}

impl Source {
    /// Parses the arguments. `password` is used if the URL has none.
    pub(super) fn new(arguments: &MigrateArgs, password: Option<String>, timeout: Duration) -> Result<Self, Failure> {
        let invalid = || {
            Failure::usage(format!(
                "the source must be a URL such as redis://host:6379, rediss://user:password@host or redis://host/2; percent-encode \
                 special characters in a password, or put it in {PASSWORD_VARIABLE}"
            ))
        };
        let url = Url::parse(&arguments.source.0).map_err(|_| invalid())?;
        let is_tls = match url.scheme() {
            _ if url.query().is_some() || url.fragment().is_some() => return Err(invalid()),
            "redis" | "valkey" => false,
            "rediss" | "valkeys" => true,
            _ => return Err(invalid()),
        };
        let host = url.host_str().filter(|host| !host.is_empty()).ok_or_else(invalid)?;
        let address = Address { host: host.trim_matches(['[', ']']).into(), port: url.port().unwrap_or(DEFAULT_PORT) };
        let database = Some(url.path().trim_matches('/')).filter(|path| !path.is_empty());
        let database = database.map(str::parse).transpose().map_err(|_| invalid())?;

        let decode = |text: &str| percent_decode_str(text).decode_utf8().map(String::from).map_err(|_| invalid());
        let user = Some(url.username()).filter(|user| !user.is_empty()).map(decode).transpose()?;
        let password = url.password().map(decode).transpose()?.or(password.filter(|password| !password.is_empty()));
        let login = RedisConnectionInfo::default().set_skip_set_lib_name();
        let login = match (user, password) {
            (Some(user), Some(password)) => login.set_username(user).set_password(password),
            // As in redis-cli, a single word before the `@` is the password.
            (Some(password), None) | (None, Some(password)) => login.set_password(password),
            (None, None) => login,
        };
        if !is_tls && (arguments.source_ca_file.is_some() || arguments.source_cert_file.is_some()) {
            return Err(Failure::usage(
                "--source-ca-file and --source-cert-file need a source that begins with rediss://",
            ));
        }
        let certificates = is_tls.then(|| certificates(arguments)).transpose()?;
        Ok(Self { address, database, login, certificates, timeout })
    }

    /// Connects to one of the source's servers, and logs in.
    pub(super) async fn connect(&self, address: &Address) -> Result<Connection, Failure> {
        let (Address { host, port }, is_tls) = (address.clone(), self.certificates.is_some());
        let open = async {
            let place = match is_tls {
                true => ConnectionAddr::TcpTls { host, port, insecure: false, tls_params: None },
                false => ConnectionAddr::Tcp(host, port),
            };
            let info = place.into_connection_info()?.set_redis_settings(self.login.clone());
            let client = match &self.certificates {
                Some(certificates) => Client::build_with_tls(info, certificates.clone())?,
                None => Client::open(info)?,
            };
            let config = AsyncConnectionConfig::new()
                .set_connection_timeout(Some(CONNECT_TIMEOUT.min(self.timeout)))
                .set_response_timeout(Some(self.timeout));
            client.get_multiplexed_async_connection_with_config(&config).await
        };
        let inner = open.await.map_err(|error| explain(&error, address, Some(is_tls)))?;
        Ok(Connection { inner, address: address.clone(), is_tls, has_replied: false })
    }
}

fn certificates(arguments: &MigrateArgs) -> Result<TlsCertificates, Failure> {
    let read = |setting, path: &Path, has_key: bool| -> anyhow::Result<Vec<u8>> {
        // Parse the file here first, because these errors are clearer than the client library's.
        let file = PemFile { setting, path };
        file.certificates()?;
        if has_key {
            file.private_key()?;
        }
        Ok(file.text()?.into_bytes())
    };
    let root_cert = arguments.source_ca_file.as_ref().map(|path| read("--source-ca-file", path, false)).transpose()?;
    let own = arguments.source_cert_file.as_ref().map(|path| read("--source-cert-file", path, true)).transpose()?;
    let client_tls = own.map(|pem| ClientTlsConfig { client_cert: pem.clone(), client_key: pem });
    Ok(TlsCertificates { client_tls, root_cert })
}

/// An error reply from the source.
#[derive(Clone, Debug)]
pub(super) struct Refusal {
    /// The error code, such as `NOPERM`.
    pub(super) code: String,
    pub(super) text: String,
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.code, self.text)
    }
}

/// The reply to one command.
pub(super) type Reply = Result<Value, Refusal>;

/// A connection to one server. It is never reopened, because a `SCAN` cursor would skip keys on a server that has restarted.
pub(super) struct Connection {
    inner: MultiplexedConnection,
    pub(super) address: Address,
    is_tls: bool,
    has_replied: bool,
}

impl Connection {
    /// Sends a pipeline and returns one reply for each command.
    pub(super) async fn pipeline(&mut self, commands: &Pipeline) -> Result<Vec<Reply>, Failure> {
        if commands.is_empty() {
            return Ok(Vec::new());
        }
        let values = self.inner.send_packed_commands(commands, 0, commands.len()).await;
        let values =
            values.map_err(|error| explain(&error, &self.address, (!self.has_replied).then_some(self.is_tls)))?;
        self.has_replied = true;
        let reply = |value| match value {
            Value::ServerError(error) => {
                Err(Refusal { code: error.code().to_owned(), text: error.details().unwrap_or_default().to_owned() })
            }
            value => Ok(value),
        };
        Ok(values.into_iter().map(reply).collect())
    }

    /// Sends a command, and returns an error reply as a value instead of failing.
    pub(super) async fn try_call(&mut self, command: &Cmd) -> Result<Reply, Failure> {
        let reply = self.pipeline(Pipeline::new().add_command(command.clone())).await?.pop();
        match reply.ok_or_else(|| self.unexpected())? {
            Err(refusal) if refusal.code == "NOAUTH" => Err(Failure::failed(format!(
                "the source {} needs a password; put it in {PASSWORD_VARIABLE}",
                self.address
            ))),
            reply => Ok(reply),
        }
    }

    /// Sends an essential command. An error reply fails the migration.
    pub(super) async fn call(&mut self, command: &Cmd) -> Result<Value, Failure> {
        let reply = self.try_call(command).await?;
        reply.map_err(|refusal| Failure::failed(format!("the source {} replied: {refusal}", self.address)))
    }

    pub(super) fn unexpected(&self) -> Failure {
        Failure::failed(format!("the source {} sent a reply that Redis would not send", self.address))
    }
}

/// Turns a connection error into a message for the user. `opened_with_tls` says whether a new connection uses TLS, and
/// is `None` if the server has already replied on the connection.
fn explain(error: &RedisError, address: &Address, opened_with_tls: Option<bool>) -> Failure {
    // Omit the server's own message, because some servers repeat the arguments of AUTH in it.
    if error.kind() == ErrorKind::AuthenticationFailed {
        return Failure::failed(format!("the source {address} did not accept the user name or password"));
    }
    let cause = if error.is_timeout() { "it did not reply in time".to_owned() } else { error.to_string() };
    let advice = match opened_with_tls {
        None => return Failure::failed(format!("the connection to the source {address} failed: {cause}")),
        _ if error.is_connection_refusal() || cause.contains("lookup") => "check the host and port",
        _ if cause.contains("not valid for name") => "its certificate must name this host",
        _ if cause.contains("peer certificate") => "name the CA that issued its certificate with --source-ca-file",
        Some(true) => {
            "if it requires a client certificate, give --source-cert-file; if it does not use TLS, use redis://"
        }
        Some(false) => "check that this is a Redis port; if it uses TLS, use rediss://",
    };
    Failure::failed(format!("cannot connect to the source {address}: {cause}; {advice}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::{Command, parse};

    fn source(url: &str, password: Option<&str>) -> Result<Source, Failure> {
        let Some(Command::Migrate(arguments)) = parse(&["ringhold", "migrate", url].map(Into::into)).unwrap().command
        else {
            panic!("another command")
        };
        Source::new(&arguments, password.map(Into::into), Duration::from_secs(1))
    }

    #[test]
    fn a_url_gives_the_address_the_database_and_the_login() {
        for (url, variable, address, database, login) in [
            ("redis://cache", None, "cache:6379", None, (None, None)),
            ("redis://cache/", Some(""), "cache:6379", None, (None, None)),
            ("rediss://[::1]:7000/0", Some("b"), "[::1]:7000", Some(0), (None, Some("b"))),
            ("valkey://me:a%2Fz@cache/20", Some("b"), "cache:6379", Some(20), (Some("me"), Some("a/z"))),
            ("redis://me@cache", Some("b"), "cache:6379", None, (Some("me"), Some("b"))),
            ("redis://a@cache", None, "cache:6379", None, (None, Some("a"))),
        ] {
            let source = source(url, variable).unwrap();
            assert_eq!((source.address.to_string().as_str(), source.database), (address, database), "{url}");
            assert_eq!((source.login.username(), source.login.password()), login, "{url}");
        }
    }

    #[test]
    fn a_password_that_breaks_the_url_is_neither_shown_nor_taken_for_an_address() {
        for url in ["redis://me:4711#x@cache", "redis://me:4711/x@cache", "redis://me:4711?x@cache", "me:4711@cache"] {
            let failure = source(url, None).err().unwrap();
            assert!(failure.code() == 2 && !failure.text().contains("4711"), "{url}");
        }
    }
}
