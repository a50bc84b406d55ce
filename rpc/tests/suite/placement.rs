//! Tests that both ends of a connection move between workers without losing a call, and then no longer need the old one.

use std::{sync::Arc, thread};

use futures_util::future::join_all;
use ringhold_rpc::{
    Call, Caller, CallerOptions, Handled, Placement, ServeLimits, Service, Welcome, accept_hello,
    fair::worker_runtime,
    serve_connection,
    tls::{Tls, connector, greet},
};
use tokio::{
    net::TcpListener,
    runtime::{Builder, Handle},
    sync::watch,
};
use tokio_util::sync::CancellationToken;

use crate::{
    certificates::{self, Authority},
    support::{CLUSTER, ECHO, GATED, NODE, hello, soon},
};

/// Responds with the name of its thread: at once, or to `GATED` when the gate opens.
struct ThreadNames(watch::Receiver<bool>);

fn thread_name() -> Vec<u8> {
    thread::current().name().unwrap().into()
}

impl Service for ThreadNames {
    fn call(&self, call: Call<'_>) -> Handled {
        let (mut gate, is_gated) = (self.0.clone(), call.method == GATED);
        Handled::later(async move {
            gate.wait_for(|is_open| *is_open || !is_gated).await.unwrap();
            Ok(thread_name())
        })
    }
}

struct Worker {
    runtime: Handle,
    stop: CancellationToken,
    thread: thread::JoinHandle<()>,
}

impl Worker {
    fn start(name: &str) -> Self {
        let (runtime, stop) =
            (worker_runtime(Builder::new_current_thread().enable_all()).unwrap(), CancellationToken::new());
        let (handle, stopped) = (runtime.handle().clone(), stop.clone().cancelled_owned());
        let thread = thread::Builder::new().name(name.to_owned()).spawn(move || runtime.block_on(stopped)).unwrap();
        Self { runtime: handle, stop, thread }
    }

    /// Waits until the poll that may be running on this worker has ended.
    async fn end_poll(&self) {
        self.runtime.spawn(async {}).await.unwrap();
    }

    fn stop(self) {
        self.stop.cancel();
        self.thread.join().unwrap();
    }
}

async fn moves(tls: Option<Arc<Tls>>) {
    let (old, new, served) = (Worker::start("old"), Worker::start("new"), Placement::default());
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let caller =
        Caller::new(CallerOptions::new(listener.local_addr().unwrap().to_string(), hello()), connector(tls.clone()));
    let (gate, is_open) = watch::channel(false);
    let move_both = |worker: &Worker| {
        served.move_to(&worker.runtime);
        caller.move_to(&worker.runtime);
    };
    move_both(&old);
    served.spawn(Box::pin(async move {
        let (stream, _) = greet(listener.accept().await.unwrap().0, tls.as_deref()).await.unwrap();
        let welcome = Welcome { cluster: CLUSTER, node: Some(NODE) };
        let (stream, hello) = accept_hello(stream, |_| Ok(welcome), soon()).await.unwrap();
        let service = Arc::new(ThreadNames(is_open));
        let _ = serve_connection(stream, hello, service, ServeLimits::default(), CancellationToken::new()).await;
    }));
    let waiting = caller.start((GATED, None), (soon(), None), |_, _| Ok(())).unwrap();
    assert_eq!(caller.call(ECHO, [], soon()).await.unwrap(), "old");

    move_both(&new);
    old.end_poll().await;
    assert_eq!(caller.call(ECHO, [], soon()).await.unwrap(), "new");
    gate.send_replace(true);
    assert_eq!(waiting.await.unwrap(), "old", "a call finishes where it began");

    for worker in [&old, &new].repeat(20) {
        let calls = [(); 8].map(|()| {
            caller
                .start((ECHO, None), (soon(), None), |out, _| {
                    out.extend([0; 100_000]);
                    Ok(())
                })
                .unwrap()
        });
        move_both(worker);
        assert!(join_all(calls).await.iter().all(Result::is_ok));
    }
    old.end_poll().await;
    assert_eq!(caller.call(ECHO, [], soon()).await.unwrap(), "new");
    old.stop();
    assert_eq!(caller.call(ECHO, [], soon()).await.unwrap(), "new", "no socket or timer is left on the old worker");
    new.stop();
}

#[tokio::test]
async fn a_plain_connection_moves() {
    moves(None).await;
}

#[tokio::test]
async fn an_encrypted_connection_moves() {
    moves(Some(Arc::new(Tls::load(Authority::new().certify(&certificates::NODE), false).unwrap()))).await;
}
