//! Tests responses that arrive while a node is applying a cluster state: its roles have changed, but its clears are not
//! applied yet.

use std::{
    sync::{
        Arc, Mutex,
        atomic::{AtomicUsize, Ordering::SeqCst},
        mpsc,
    },
    thread,
    time::Duration,
};

use ringhold_model::{
    cluster::Command,
    wire::{WireError, decode, encode},
};

use super::{calm::WIDE, log::id, world::World};
use crate::{
    Engine, GatherLimits, Now,
    replica::message::{Reply, Request},
};

const TIMEOUT: Duration = Duration::from_secs(20);

/// Sends one pending message from one engine to another, and delivers the response.
fn exchange_one((from, to): (&Engine, &Engine), (from_at, to_at): (usize, usize), now: Now) {
    assert_ne!(from_at, to_at);
    let batch =
        from.gather(id(to_at), now, GatherLimits { bytes_max: 1, ..WIDE }, usize::MAX).expect("there is something");
    let request: Request<'_> = decode(&batch.body).expect("it was encoded here");
    let mut response = Vec::new();
    let write = |reply: &Reply<'_>| {
        response = encode(reply)?;
        Ok::<(), WireError>(())
    };
    to.follow(&request, now, write).expect("replies can be written");
    from.handle_responses(id(to_at), &batch, &decode(&response).expect("it was encoded here"), now);
}

/// A new primary receives a promise while it is still applying a cluster state that contains a clear. The promise
/// carries a write from after the clear, which must survive.
#[test]
fn an_early_promise_is_not_lost_to_a_clear_in_the_same_state() {
    let mut world = World::calm();
    let (key, namespace) = (world.key_in(0, 0), world.log.namespaces()[0]);
    world.log.propose(Command::Clear { namespace, backend: World::backend() }).expect("it is there");
    world.apply_state(0, world.log.now().applied);
    // Only the old primary has applied the clear, and it now accepts a write. The replica knows of neither.
    drop(world.set(0, &key, "1"));
    world.hand_over(0, 1);
    // Make the new primary take over range 1 as well. It then calls its wake callback twice while it applies the state,
    // and the test pauses it in the second call.
    world.hand_over(1, 2);
    world.hand_over(1, 1);
    world.apply_state(0, world.log.now().applied);

    let (state, now) = (world.log.now().clone(), world.now());
    let (old, new) = (&world.nodes[0].engine, &world.nodes[1].engine);
    let ((reached, is_reached), (resume, is_resumed)) = (mpsc::sync_channel(1), mpsc::sync_channel::<()>(1));
    let (wakes, is_resumed) = (AtomicUsize::new(0), Mutex::new(is_resumed));
    new.set_wake(Arc::new(move |_| {
        if wakes.fetch_add(1, SeqCst) == 1 {
            let _ = reached.send(());
            let _ = is_resumed.lock().expect("nobody failed with it").recv_timeout(TIMEOUT);
        }
    }));
    thread::scope(|scope| {
        scope.spawn(|| new.apply_view(&state, id(1), now));
        is_reached.recv_timeout(TIMEOUT).expect("both ranges have something to say");
        exchange_one((new, old), (1, 0), now);
        let _ = resume.send(());
    });
    world.deliver_all();
    assert_eq!(world.get(1, &key), Ok(Some("1".into())));
    world.assert_equal(0);
}
