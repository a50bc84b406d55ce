//! Asks the sentinels which server is the primary.
//!
//! After a planned failover, the former primary accepts writes for several seconds and then discards them, so its
//! connection gives no sign of the failover. Only the sentinels know of it.

use std::{collections::HashMap, time::Duration};

use futures_util::{StreamExt, stream::FuturesUnordered};
use parking_lot::Mutex;
use redis::{Client, ErrorKind, RedisError, RedisResult, aio::MultiplexedConnection};
use tokio::time::{Instant, timeout_at};

/// Timeout for the first response of any sentinel.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);
/// How long the other sentinels are awaited after the first has responded.
const OTHERS_WAIT: Duration = Duration::from_millis(100);

pub(super) struct Sentinels {
    service: String,
    /// Each sentinel, with its connection while that is idle.
    sentinels: Vec<(Client, Mutex<Option<MultiplexedConnection>>)>,
}

/// The primary that a sentinel names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Primary {
    /// The configuration epoch, which rises with each failover.
    pub(super) epoch: u64,
    pub(super) address: (String, u16),
}

impl Sentinels {
    pub(super) fn new(service: &str, clients: Vec<Client>) -> Self {
        Self {
            service: service.into(),
            sentinels: clients.into_iter().map(|client| (client, Mutex::default())).collect(),
        }
    }

    /// Returns the primary of the newest configuration. The sentinel that leads a failover knows it before the others.
    pub(super) async fn primary(&self) -> RedisResult<Primary> {
        let mut responses: FuturesUnordered<_> = (0..self.sentinels.len()).map(|at| self.ask(at)).collect();
        let mut newest: RedisResult<Primary> = Err((ErrorKind::Io, "no sentinel responds").into());
        let mut until = Instant::now() + RESPONSE_TIMEOUT;
        while let Ok(Some(response)) = timeout_at(until, responses.next()).await {
            if response.is_ok() {
                until = until.min(Instant::now() + OTHERS_WAIT);
            }
            let epoch = |named: &RedisResult<Primary>| named.as_ref().ok().map(|primary| primary.epoch);
            if epoch(&response) >= epoch(&newest) {
                newest = response;
            }
        }
        newest
    }

    async fn ask(&self, at: usize) -> RedisResult<Primary> {
        let (client, idle) = &self.sentinels[at];
        let connection = idle.lock().take();
        let mut connection = match connection {
            Some(connection) => connection,
            None => client.get_multiplexed_async_connection().await?,
        };
        let masters: Vec<HashMap<String, String>> =
            redis::cmd("SENTINEL").arg("MASTERS").query_async(&mut connection).await?;
        let unknown = || RedisError::from((ErrorKind::InvalidClientConfig, "the sentinels do not know this service"));
        let master = masters.iter().find(|master| master.get("name") == Some(&self.service)).ok_or_else(unknown)?;
        let field = |name: &str| master.get(name).map_or("", String::as_str);
        let mut address = (field("ip").to_owned(), field("port").parse().map_err(|_| unknown())?);
        if field("flags").contains("failover_in_progress") {
            // The list shows the former primary until all replicas follow the new one.
            let ask = redis::cmd("SENTINEL").arg("GET-MASTER-ADDR-BY-NAME").arg(&self.service).take();
            address = ask.query_async(&mut connection).await?;
        }
        *idle.lock() = Some(connection);
        Ok(Primary { epoch: field("config-epoch").parse().unwrap_or(0), address })
    }
}
