//! Accepts connections on the internal port. Control connections are served here, and data connections are passed to
//! the data plane.

use std::{io, net::TcpListener as StdListener, sync::Arc, time::Duration};

use ringhold_model::wire::Channel;
use ringhold_rpc::{
    Deadline, Hello, Refusal, ServeLimits, Service, Welcome, accept_hello, configure_socket, for_role,
    serve_connection,
    tls::{Peer, Role, Tls, greet},
};
use tokio::{
    net::{TcpListener, TcpStream},
    sync::mpsc,
    time::timeout_at,
};
use tokio_util::task::TaskTracker;

use crate::{options::DataConnection, service::Control, shared::Shared};

/// The timeout for a new connection's TLS handshake and hello.
const HELLO_MAX: Duration = Duration::from_secs(2);
/// The most connections that may be in the handshake or on the control channel at once.
const CONNECTIONS_MAX: usize = 4096;
/// The pause after a failed accept, which usually means that file descriptors have run out. It keeps the loop from
/// spinning.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);
/// The time that in-flight requests get to finish at shutdown.
const DRAIN_GRACE: Duration = Duration::from_millis(500);

/// The queue that passes data connections to the data plane, if there is one.
pub(crate) type Sink = Option<mpsc::Sender<DataConnection>>;

/// Accepts connections until cancelled, and then waits for the control connections to end.
pub(crate) async fn serve(
    listener: StdListener,
    shared: Arc<Shared>,
    sink: Sink,
    tls: Option<Arc<Tls>>,
) -> io::Result<()> {
    let listener = TcpListener::from_std(listener)?;
    let tracker = TaskTracker::new();
    loop {
        let accepted = tokio::select! {
            biased;
            () = shared.cancel.cancelled() => break,
            accepted = listener.accept() => accepted,
        };
        let stream = match accepted {
            Ok((stream, _)) if tracker.len() < CONNECTIONS_MAX => stream,
            Ok(_) => continue,
            Err(error) => {
                tracing::warn!(%error, "cannot accept a connection on the internal port");
                tokio::time::sleep(ACCEPT_PAUSE).await;
                continue;
            }
        };
        let (shared, sink, tls) = (Arc::clone(&shared), sink.clone(), tls.clone());
        tracker.spawn(async move {
            if let Err(error) = connection(stream, &shared, sink, tls).await {
                tracing::debug!(%error, "a connection ended with an error");
            }
        });
    }
    drop(listener);
    tracker.close();
    tracker.wait().await;
    Ok(())
}

async fn connection(stream: TcpStream, shared: &Arc<Shared>, sink: Sink, tls: Option<Arc<Tls>>) -> io::Result<()> {
    configure_socket(&stream)?;
    let (host, deadline) = (stream.peer_addr()?.ip(), Deadline::after(HELLO_MAX));
    let introduced = async {
        let (stream, peer) = timeout_at(deadline.instant(), greet(stream, tls.as_deref())).await??;
        let has_capacity = || sink.as_ref().map(|sink| sink.capacity() > 0);
        let me = |hello: &Hello| {
            shared.diagnosis.refused_peers.note(host, hello.level);
            welcome(shared, hello, &peer, has_capacity())
        };
        let (stream, hello) = accept_hello(stream, me, deadline).await?;
        Ok::<_, io::Error>((stream, hello, peer.role))
    };
    let (stream, hello, role) = tokio::select! {
        () = shared.cancel.cancelled() => return Ok(()),
        introduced = introduced => introduced?,
    };
    match (hello.channel, sink) {
        (Channel::Data, Some(sink)) => {
            let connection = DataConnection { stream: stream.park()?, hello, role };
            // The queue may have filled up since the handshake checked it. The connection is then closed, and the
            // caller reconnects.
            sink.try_send(connection).map_err(|_| io::Error::other("the data plane takes no more connections"))
        }
        (Channel::Data, None) => Ok(()),
        (Channel::Control, _) => {
            let service = service(shared, role);
            let limits = ServeLimits { drain_grace: DRAIN_GRACE, ..ServeLimits::default() };
            serve_connection(stream, hello, service, limits, shared.cancel.clone()).await
        }
    }
}

fn service(shared: &Arc<Shared>, role: Role) -> Arc<dyn Service> {
    for_role(Arc::new(Control { shared: Arc::clone(shared), caller: role }), role)
}

/// Accepts or refuses a peer's hello. `has_capacity` is whether the data plane's queue has free capacity, or `None` if
/// there is no data plane.
fn welcome(shared: &Shared, hello: &Hello, peer: &Peer, has_capacity: Option<bool>) -> Result<Welcome, Refusal> {
    match (hello.channel, has_capacity) {
        (Channel::Data, None) => return Err(Refusal::WrongChannel),
        (Channel::Data, Some(false)) => return Err(Refusal::Full),
        _ => {}
    }
    if !hello.from.is_none_or(|node| certificate_matches(peer, shared.book.rpc_address(node))) {
        return Err(Refusal::WrongCertificate);
    }
    let me = shared.me();
    let welcome = Welcome { cluster: me.cluster, node: me.node };
    welcome.check(hello)?;
    Ok(welcome)
}

/// Returns whether the certificate of `peer` is valid for the node at `address`. If the address is not known yet, any
/// node certificate is accepted.
fn certificate_matches(peer: &Peer, address: Option<String>) -> bool {
    address.map_or(peer.role == Role::Node, |address| peer.is_at(&address))
}
