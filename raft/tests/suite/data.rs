//! Tests that data connections are passed to the data plane, and that barriers wait for the data plane.

use std::{sync::Arc, time::Duration};

use ringhold_model::{
    FeatureLevel,
    wire::{BarrierReply, BarrierRequest, Channel, Method},
};
use ringhold_raft::{Listen, Node, Options};
use ringhold_rpc::{Caller, CallerOptions, Deadline, Hello, TcpConnector};
use tokio::sync::mpsc;

use crate::cluster::{block_on, wait_for};

#[test]
fn data_connections_go_to_the_sink_and_barriers_wait_for_the_data_plane() {
    let dir = tempfile::tempdir().unwrap();
    let (sink, mut connections) = mpsc::channel(1);
    let options = Options { data_sink: Some(sink), ..Options::new(dir.path(), Listen::At("127.0.0.1:0".to_owned())) };
    let node = Node::build(options).unwrap().spawn_thread().unwrap();
    let handle = node.handle().clone();
    wait_for("the first plan", || handle.state().plan.is_some());
    let address = handle.addresses().rpc.clone();
    let hello = |channel| Hello {
        channel,
        cluster: handle.cluster_id(),
        from: None,
        target: handle.node_id(),
        level: FeatureLevel::CURRENT,
    };
    let caller = |channel| Caller::new(CallerOptions::new(&address, hello(channel)), Arc::new(TcpConnector::default()));
    block_on(async {
        // The call never gets a response, but its connection completes the handshake and reaches the sink.
        let data = caller(Channel::Data);
        let taken = tokio::select! {
            answer = data.call(Method::Stats, b"", Deadline::after(Duration::from_secs(30))) => panic!("{answer:?}"),
            taken = connections.recv() => taken,
        };
        assert_eq!(taken.unwrap().hello, hello(Channel::Data));

        let control = caller(Channel::Control);
        let index = handle.state().applied;
        let barrier = |timeout_ms| {
            let request = BarrierRequest { index, timeout_ms };
            let control = control.clone();
            async move {
                let deadline = Deadline::after(Duration::from_secs(30));
                control.call_typed::<_, BarrierReply>(Method::Barrier, &request, deadline).await
            }
        };
        assert!(barrier(100).await.is_err(), "applied, but nobody acts by it yet");
        let (reached, ()) = tokio::join!(barrier(20_000), async { handle.set_data_plane_index(index) });
        assert!(reached.unwrap().view >= index);
        handle.set_data_plane_index(0);
        assert!(barrier(100).await.is_ok(), "it never goes back");
    });
    node.stop().unwrap();
    assert!(!handle.is_ready(), "a handle outlives its node and says so");
}
