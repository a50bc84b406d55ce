//! Asks the sentinels which server is the primary.
//!
//! After a planned failover, the former primary accepts writes for several seconds and then discards them, so its
//! connection gives no sign of the failover. Only the sentinels know of it.

use std::{collections::HashMap, time::Duration};

use futures_util::{StreamExt, future::join_all, stream::FuturesUnordered};
use parking_lot::Mutex;
use redis::{AsyncConnectionConfig, Client, ErrorKind, RedisError, RedisResult, aio::MultiplexedConnection};
use tokio::time::{Instant, sleep, timeout, timeout_at};

/// Timeout for a sentinel's response. The response then counts for as long again.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a caller awaits the other sentinels after the first has responded.
const OTHERS_WAIT: Duration = Duration::from_millis(100);
/// Pause between two questions to a sentinel.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

pub(super) struct Sentinels {
    service: String,
    sentinels: Vec<Sentinel>,
}

struct Sentinel {
    client: Client,
    /// The connection, while it is idle.
    idle: Mutex<Option<MultiplexedConnection>>,
    /// The last response, and when it arrived.
    named: Mutex<Option<(Primary, Instant)>>,
}

/// The primary that a sentinel names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Primary {
    /// The configuration epoch, which rises with each failover.
    epoch: u64,
    pub(super) address: (String, u16),
    /// When the sentinel was heard to switch to this address from another one.
    switched_at: Option<Instant>,
}

impl Primary {
    /// Returns whether this primary replaces `own`, to which the node connected at `connected_at`.
    ///
    /// A lower epoch usually comes from a sentinel that lags. But sentinels that restart with a fresh configuration count
    /// from zero again, so it also counts if the sentinel has announced a failover since.
    pub(super) fn replaces(&self, own: &Self, connected_at: Instant) -> bool {
        let is_later_failover = self.epoch > 0 && self.switched_at.is_some_and(|at| at > connected_at);
        self.address != own.address && (self.epoch >= own.epoch || is_later_failover)
    }
}

impl Sentinels {
    pub(super) fn new(service: &str, clients: Vec<Client>) -> Self {
        let sentinel = |client| Sentinel { client, idle: Mutex::default(), named: Mutex::default() };
        Self { service: service.into(), sentinels: clients.into_iter().map(sentinel).collect() }
    }

    /// Polls each sentinel at its own pace, so that a slow one is heard too, and passes on the newest primary after
    /// each response. Never returns.
    pub(super) async fn follow<F: Future<Output = ()>>(&self, heard: impl Fn(Primary) -> F) {
        let heard = &heard;
        let poll = |sentinel| async move {
            loop {
                sleep(POLL_INTERVAL).await;
                if matches!(timeout(RESPONSE_TIMEOUT, self.ask(sentinel)).await, Ok(Ok(())))
                    && let Some(primary) = self.newest()
                {
                    heard(primary).await;
                }
            }
        };
        join_all(self.sentinels.iter().map(poll)).await;
    }

    /// Asks all sentinels for the primary.
    pub(super) async fn primary(&self) -> RedisResult<Primary> {
        let mut responses: FuturesUnordered<_> = self.sentinels.iter().map(|sentinel| self.ask(sentinel)).collect();
        let mut failure = (ErrorKind::Io, "no sentinel responds").into();
        let mut until = Instant::now() + RESPONSE_TIMEOUT;
        while let Ok(Some(response)) = timeout_at(until, responses.next()).await {
            match response {
                Ok(()) => until = until.min(Instant::now() + OTHERS_WAIT),
                Err(error) => failure = error,
            }
        }
        self.newest().ok_or(failure)
    }

    /// Returns the primary of the newest configuration that was named recently. The sentinel that leads a failover
    /// knows it before the others.
    fn newest(&self) -> Option<Primary> {
        let named = self.sentinels.iter().filter_map(|sentinel| sentinel.named.lock().clone());
        let recent = named.filter(|(_, at)| at.elapsed() < RESPONSE_TIMEOUT);
        recent.max_by_key(|(primary, at)| (primary.epoch, *at)).map(|(primary, _)| primary)
    }

    async fn ask(&self, Sentinel { client, idle, named }: &Sentinel) -> RedisResult<()> {
        let connection = idle.lock().take();
        let mut connection = match connection {
            Some(connection) => connection,
            None => {
                // The caller has a timeout, and the library's own is too short for a distant sentinel.
                let config =
                    AsyncConnectionConfig::new().set_response_timeout(None).set_dns_resolver(super::resolver::Resolver);
                client.get_multiplexed_async_connection_with_config(&config).await?
            }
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
        let (mut named, now) = (named.lock(), Instant::now());
        let switched_at =
            named.take().and_then(|(last, _)| if last.address == address { last.switched_at } else { Some(now) });
        *named = Some((Primary { epoch: field("config-epoch").parse().unwrap_or(0), address, switched_at }, now));
        Ok(())
    }
}
