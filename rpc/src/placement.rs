//! Moves a running task from one [worker](crate::fair::worker_runtime) to another.
//!
//! The task's future is simply spawned again. Whatever it has registered with the old runtime keeps working, but wakes it
//! from that thread. So sockets and the timers of connections keep a [`Home`], and register again when it changes.

use std::{
    cell::Cell,
    future::poll_fn,
    mem,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU32, Ordering::Relaxed},
    },
    task::{Poll, Waker},
};

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::runtime::Handle;

/// The runtime of one task at a time. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct Placement(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    /// Whether the task has yet to move. It changes only under the lock, and waking the task publishes it.
    must_move: AtomicBool,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    runtime: Option<Handle>,
    task: Option<Waker>,
}

impl Placement {
    /// Moves the task to `runtime` before its next poll. Later tasks start there.
    pub fn move_to(&self, runtime: &Handle) {
        let mut state = self.0.state.lock();
        state.runtime = Some(runtime.clone());
        self.0.must_move.store(true, Relaxed);
        let task = state.task.take();
        drop(state);
        task.into_iter().for_each(Waker::wake);
    }

    /// Spawns the task, on the current runtime unless another was chosen.
    pub fn spawn(&self, future: BoxFuture<'static, ()>) {
        let state = self.0.state.lock();
        self.0.must_move.store(false, Relaxed);
        let runtime = state.runtime.clone().unwrap_or_else(Handle::current);
        drop(state);
        let (placement, mut future, mut is_new) = (self.clone(), Some(future), true);
        runtime.spawn(poll_fn(move |cx| {
            if mem::take(&mut is_new) {
                let _former = placement.0.state.lock().task.replace(cx.waker().clone());
            }
            if placement.0.must_move.load(Relaxed) {
                future.take().into_iter().for_each(|future| placement.spawn(future));
            }
            future.as_mut().map_or(Poll::Ready(()), |future| future.as_mut().poll(cx))
        }));
    }
}

thread_local! {
    static HOME: Cell<Home> = const { Cell::new(Home(0)) };
}

/// Identifies the worker on which something was last used. All threads that are not workers count as one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Home(u32);

impl Home {
    /// Marks the current thread as a worker.
    pub(crate) fn create() {
        static LAST: AtomicU32 = AtomicU32::new(0);
        HOME.set(Self(LAST.fetch_add(1, Relaxed) + 1));
    }

    #[inline]
    pub(crate) fn current() -> Self {
        HOME.get()
    }

    /// Changes to the current worker. Returns whether that is another one.
    #[inline]
    pub(crate) fn update(&mut self) -> bool {
        mem::replace(self, Self::current()) != *self
    }
}
