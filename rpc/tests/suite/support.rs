//! The test fixtures: a running server, a test service, and the transports.

use std::{
    collections::HashSet,
    io,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use ringhold_model::{
    ClusterId, FeatureLevel, NodeId,
    wire::{Channel, Fault, Method},
};
use ringhold_rpc::{
    BoxedStream, Call, CallError, Caller, CallerOptions, Connector, Deadline, Handled, Hello, Listener, ServeOptions,
    Service, Welcome,
    fair::Share,
    memory::MemoryNetwork,
    overload::Queueing,
    serve_listener,
    tls::{Tls, connector, greet},
};
use tokio::{net::TcpListener, sync::watch};
use tokio_util::{sync::CancellationToken, task::AbortOnDropHandle};

use crate::certificates::{self, Authority};

pub(crate) const CLUSTER: ClusterId = ClusterId(77);
pub(crate) const NODE: NodeId = NodeId(3);

/// The method that echoes its body.
pub(crate) const ECHO: Method = Method::Point;
/// The method that echoes its body, a little-endian u64, once [`TestService::gate`] is at or below that number.
pub(crate) const GATED: Method = Method::Watch;
/// Like `GATED`, but the server assumes that this method may have changed data before it starts to wait.
pub(crate) const GATED_WRITE: Method = Method::PointWait;
/// The method that always fails with `Fault::NotPrimary`.
pub(crate) const FAILS: Method = Method::Stats;
/// The method that responds with N zero bytes, where N is its body as a little-endian u64.
pub(crate) const ZEROS: Method = Method::Scan;
/// Like `ZEROS`, but the server may shed it when it has waited too long for a full link.
pub(crate) const SHEDDABLE_ZEROS: Method = Method::Count;
/// Like `SHEDDABLE_ZEROS`, but the response is deferred.
pub(crate) const DEFERRED_ZEROS: Method = Method::Survey;
/// Like `SHEDDABLE_ZEROS`, for the commands of a pipeline.
pub(crate) const PIPELINED_ZEROS: Method = Method::FirstKeys;
/// Like `PIPELINED_ZEROS`, but the response is deferred, and the call may have locks.
pub(crate) const LOCKING_ZEROS: Method = Method::Remove;
/// The method that echoes its body, whose middle third it does not copy.
pub(crate) const SPLICED_ECHO: Method = Method::TaggedKeys;
/// The method that never responds. [`TestService::dropped`] counts how often its future is dropped.
pub(crate) const NEVER: Method = Method::Purge;

pub(crate) fn soon() -> Deadline {
    Deadline::after(Duration::from_secs(10))
}

pub(crate) fn hello() -> Hello {
    Hello { channel: Channel::Data, cluster: CLUSTER, from: None, target: Some(NODE), level: FeatureLevel::CURRENT }
}

pub(crate) fn number(bytes: &[u8]) -> u64 {
    u64::from_le_bytes(*bytes.first_chunk().unwrap())
}

/// The service that the tests call. It records the calls that it receives.
pub(crate) struct TestService {
    pub(crate) gate: watch::Sender<u64>,
    pub(crate) executed: AtomicU64,
    /// The number of `NEVER` calls that were dropped, because they were cancelled, expired or lost their connection.
    pub(crate) dropped: Arc<AtomicU64>,
    pub(crate) seen: Mutex<HashSet<Bytes>>,
    /// The size of each batch of several calls that arrived together.
    pub(crate) together: Mutex<Vec<usize>>,
}

impl TestService {
    pub(crate) fn new() -> Arc<Self> {
        Arc::new(Self {
            gate: watch::Sender::new(u64::MAX),
            executed: AtomicU64::new(0),
            dropped: Arc::default(),
            seen: Mutex::default(),
            together: Mutex::default(),
        })
    }

    /// Waits until the service has seen `count` calls.
    pub(crate) async fn wait_executed(&self, count: u64) {
        wait_until("calls to be executed", || self.executed.load(Ordering::SeqCst) >= count).await;
    }
}

impl Service for TestService {
    fn prefetch(&self, calls: &mut dyn Iterator<Item = (Method, &[u8])>) {
        self.together.lock().push(calls.count());
    }

    /// Calls that may be shed belong to one tenant for each length of their responses.
    fn queueing(&self, method: Method, body: &[u8]) -> Queueing {
        let may_shed = matches!(method, SHEDDABLE_ZEROS | DEFERRED_ZEROS | PIPELINED_ZEROS | LOCKING_ZEROS);
        Queueing {
            may_shed,
            is_pipeline: matches!(method, PIPELINED_ZEROS | LOCKING_ZEROS),
            may_lock: method == LOCKING_ZEROS,
            ..Queueing::of(Share(if may_shed { number(body) } else { 0 }))
        }
    }

    fn call(&self, call: Call<'_>) -> Handled {
        self.executed.fetch_add(1, Ordering::SeqCst);
        self.seen.lock().insert(call.body.clone());
        call.reply.queueing = self.queueing(call.method, &call.body);
        match call.method {
            SPLICED_ECHO => {
                let third = call.body.len() / 3;
                call.reply.extend_from_slice(&call.body[..third]);
                call.reply.append_shared(call.body.slice(third..2 * third));
                call.reply.extend_from_slice(&call.body[2 * third..]);
            }
            DEFERRED_ZEROS | LOCKING_ZEROS => {
                return Handled::later(async move { Ok(vec![0; number(&call.body) as usize]) });
            }
            ECHO => call.reply.extend_from_slice(&call.body),
            ZEROS | SHEDDABLE_ZEROS | PIPELINED_ZEROS => {
                call.reply.extend(std::iter::repeat_n(0, usize::try_from(number(&call.body)).unwrap()))
            }
            FAILS => {
                // This partial response must not reach the caller.
                call.reply.extend_from_slice(b"half a reply");
                return Handled::Failed(Fault::NotPrimary { primary: Some(NodeId(9)), view: 12 });
            }
            NEVER => {
                let drops = CountsDrop(self.dropped.clone());
                return Handled::later(async move {
                    let _drops = drops;
                    std::future::pending().await
                });
            }
            GATED | GATED_WRITE => {
                let mut gate = self.gate.subscribe();
                return Handled::later(async move {
                    let wanted = number(&call.body);
                    gate.wait_for(|gate| *gate <= wanted).await.map_err(|_| Fault::ShuttingDown)?;
                    Ok(call.body.to_vec())
                });
            }
            _ => return Handled::Failed(Fault::Malformed),
        }
        Handled::Replied
    }
}

struct CountsDrop(Arc<AtomicU64>);

impl Drop for CountsDrop {
    fn drop(&mut self) {
        self.0.fetch_add(1, Ordering::SeqCst);
    }
}

/// A transport for tests. If neither field is set, it is plain TCP.
#[derive(Default)]
pub(crate) struct Net {
    pub(crate) memory: Option<MemoryNetwork>,
    tls: Option<Arc<Tls>>,
}

impl Net {
    pub(crate) fn tcp() -> Self {
        Self::default()
    }

    pub(crate) fn memory() -> Self {
        Self { memory: Some(MemoryNetwork::default()), tls: None }
    }

    /// Returns a TLS transport on which servers and callers present the same certificate.
    pub(crate) fn over(tls: Arc<Tls>) -> Self {
        Self { memory: None, tls: Some(tls) }
    }

    pub(crate) fn tls() -> Self {
        let files = Authority::new();
        Self::over(Arc::new(Tls::load(files.certify(&certificates::NODE), false).unwrap()))
    }

    pub(crate) fn connector(&self) -> Arc<dyn Connector> {
        match &self.memory {
            Some(network) => network.connector("client"),
            None => connector(self.tls.clone()),
        }
    }

    /// Listens at `address`, or at any free address. Returns the listener and its address.
    pub(crate) async fn listen(&self, address: Option<&str>) -> (Box<dyn Listener>, String) {
        match &self.memory {
            Some(network) => (Box::new(network.bind(address.unwrap_or("server"))), "server".to_owned()),
            None => {
                let listener = TcpListener::bind(address.unwrap_or("127.0.0.1:0")).await.unwrap();
                let address = listener.local_addr().unwrap().to_string();
                match &self.tls {
                    Some(tls) => (Box::new(TlsListener { listener, tls: Arc::clone(tls), greeting: None }), address),
                    None => (Box::new(listener), address),
                }
            }
        }
    }

    pub(crate) async fn serve(&self, service: &Arc<TestService>) -> Server {
        self.serve_with(service, ServeOptions::default(), None).await
    }

    pub(crate) async fn serve_with(
        &self,
        service: &Arc<TestService>,
        options: ServeOptions,
        address: Option<&str>,
    ) -> Server {
        let (listener, address) = self.listen(address).await;
        let cancel = CancellationToken::new();
        let me = |hello: &Hello| {
            let welcome = Welcome { cluster: CLUSTER, node: Some(NODE) };
            welcome.check(hello).map(|()| welcome)
        };
        let serving =
            serve_listener(Boxed(listener), me, Arc::clone(service) as Arc<dyn Service>, options, cancel.clone());
        #[expect(clippy::disallowed_methods, reason = "the handle joins it")]
        let task = AbortOnDropHandle::new(tokio::spawn(serving));
        Server { address, cancel, task }
    }

    pub(crate) fn caller(&self, address: &str) -> Caller {
        self.caller_with(CallerOptions::new(address, hello()))
    }

    pub(crate) fn caller_with(&self, options: CallerOptions) -> Caller {
        Caller::new(options, self.connector())
    }
}

/// A listener that performs one TLS handshake at a time.
struct TlsListener {
    listener: TcpListener,
    tls: Arc<Tls>,
    /// The handshake in progress. It is stored here so that `accept` is cancel safe.
    greeting: Option<BoxFuture<'static, io::Result<BoxedStream>>>,
}

impl Listener for TlsListener {
    fn accept(&mut self) -> BoxFuture<'_, io::Result<BoxedStream>> {
        Box::pin(async move {
            loop {
                if self.greeting.is_none() {
                    let (stream, _) = self.listener.accept().await?;
                    let tls = Arc::clone(&self.tls);
                    self.greeting = Some(Box::pin(async move {
                        let (stream, _) = greet(stream, Some(&tls)).await?;
                        Ok(Box::new(stream.park()?.resume()?) as BoxedStream)
                    }));
                }
                let Some(greeting) = &mut self.greeting else { continue };
                let greeted = greeting.await;
                self.greeting = None;
                if greeted.is_ok() {
                    return greeted;
                }
            }
        })
    }
}

struct Boxed(Box<dyn Listener>);

impl Listener for Boxed {
    fn accept(&mut self) -> BoxFuture<'_, io::Result<BoxedStream>> {
        self.0.accept()
    }
}

/// A running server. Dropping it is a crash: its connections break.
pub(crate) struct Server {
    pub(crate) address: String,
    pub(crate) cancel: CancellationToken,
    pub(crate) task: AbortOnDropHandle<()>,
}

impl Server {
    /// Aborts the server, and waits until its task has ended.
    pub(crate) async fn crash(self) {
        self.task.abort();
        assert!(self.task.await.unwrap_err().is_cancelled());
    }
}

/// Polls `condition` until it holds.
pub(crate) async fn wait_until(what: &str, condition: impl Fn() -> bool) {
    let deadline = soon();
    while !condition() {
        assert!(!deadline.has_passed(), "waited in vain for {what}");
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
}

/// Retries an echo call until it succeeds.
pub(crate) async fn echo_until_it_works(caller: &Caller) {
    let deadline = soon();
    loop {
        match caller.call(ECHO, "again", deadline).await {
            Ok(reply) => return assert_eq!(&reply[..], b"again"),
            Err(error) => assert!(!deadline.has_passed(), "never worked again: {error}"),
        }
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
}

pub(crate) fn is_unreachable(outcome: &Result<Bytes, CallError>, text: &str) -> bool {
    matches!(outcome, Err(CallError::Unreachable(reason)) if reason.contains(text))
}
