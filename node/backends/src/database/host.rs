//! Connects to the last good addresses of the database's host, because sqlx would wait for DNS on every connection.

use std::net::IpAddr;

use ringhold_rpc::names;
use sqlx::{
    AnyConnection, ConnectOptions as _, Connection as _, any::AnyConnectOptions, mysql::MySqlConnectOptions,
    postgres::PgConnectOptions,
};

use super::dialect::Dialect;

/// The host name and port of a database server.
pub(super) struct Host {
    dialect: Dialect,
    name: String,
    port: u16,
}

impl Host {
    /// Returns `None` if the options lead to a file, a Unix socket or an IP address.
    pub(super) fn of(dialect: Dialect, options: &AnyConnectOptions) -> Option<Self> {
        let url = &options.database_url;
        let (name, port) = match dialect {
            Dialect::Sqlite => return None,
            Dialect::Postgres if has_option(options, "hostaddr") || std::env::var_os("PGHOSTADDR").is_some() => {
                return None;
            }
            Dialect::Postgres => {
                let parsed = PgConnectOptions::from_url(url).ok().filter(|parsed| parsed.get_socket().is_none())?;
                (parsed.get_host().to_owned(), parsed.get_port())
            }
            Dialect::MySql => {
                let parsed = MySqlConnectOptions::from_url(url).ok().filter(|parsed| parsed.get_socket().is_none())?;
                (parsed.get_host().to_owned(), parsed.get_port())
            }
        };
        let is_name = !name.starts_with(['/', '[']) && name.parse::<IpAddr>().is_err();
        is_name.then_some(Self { dialect, name, port })
    }

    pub(super) async fn connect(&self, options: &AnyConnectOptions) -> sqlx::Result<AnyConnection> {
        let address = names::host_and_port(&self.name, self.port);
        let connecting = names::connect(&address, |target| async move {
            match AnyConnection::connect_with(&self.pinned(options, target.ip())).await {
                Err(sqlx::Error::Io(error)) => Err(error),
                // A server has responded, so no other address is tried.
                result => Ok(result),
            }
        });
        connecting.await?
    }

    /// Returns options that connect to `address`, and still verify the certificate against the host's name.
    fn pinned(&self, options: &AnyConnectOptions, address: IpAddr) -> AnyConnectOptions {
        let mut pinned = options.clone();
        let url = &mut pinned.database_url;
        if self.dialect == Dialect::Postgres {
            url.query_pairs_mut().append_pair("hostaddr", &address.to_string());
        } else if url.set_ip_host(address).is_ok() && !has_option(options, "tls-sni-servername") {
            url.query_pairs_mut().append_pair("tls-sni-servername", &self.name);
        }
        pinned
    }
}

fn has_option(options: &AnyConnectOptions, wanted: &str) -> bool {
    options.database_url.query_pairs().any(|(name, _)| name == wanted)
}
