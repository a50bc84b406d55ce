//! Lets a front end watch the walks of a request. They find their observer through a task-local variable.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering::Relaxed},
};

use parking_lot::Mutex;

tokio::task_local! {
    static OBSERVER: Observer;
}

/// The progress of a request's listings, counts and removals.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// The ranges that have been finished.
    pub ranges: u64,
    /// The ranges of the walks that have needed more than one step. It grows if a walk has to be repeated.
    pub ranges_total: u64,
    /// The number of records that have been removed.
    pub removed: u64,
}

/// Collects the [`Progress`] of a request. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct Observer(Arc<Mutex<Figures>>);

#[derive(Clone, Debug, Default)]
struct Figures {
    steps: Arc<AtomicU64>,
    progress: Arc<Mutex<Progress>>,
}

impl Observer {
    /// Creates an observer that counts its steps together with others.
    pub(crate) fn with_steps(steps: Arc<AtomicU64>) -> Self {
        Self(Arc::new(Mutex::new(Figures { steps, progress: Arc::default() })))
    }

    /// Runs a request, and collects its progress.
    pub fn watch<F: Future>(&self, request: F) -> impl Future<Output = F::Output> + use<F> {
        OBSERVER.scope(self.clone(), request)
    }

    /// Returns a number that changes whenever the request advances, or a removal in the same queue does.
    pub fn steps(&self) -> u64 {
        self.0.lock().steps.load(Relaxed)
    }

    /// Returns the progress so far.
    pub fn progress(&self) -> Progress {
        *self.0.lock().progress.lock()
    }

    /// Makes the current request show this observer's figures, because it waits for the task that they belong to.
    pub(crate) fn show_in_current_request(&self) {
        let figures = self.0.lock().clone();
        let _ = OBSERVER.try_with(|current| *current.0.lock() = figures);
    }
}

/// Notes that the current request has advanced.
pub(crate) fn note_step(update: impl FnOnce(&mut Progress)) {
    let _ = OBSERVER.try_with(|observer| {
        let figures = observer.0.lock();
        figures.steps.fetch_add(1, Relaxed);
        update(&mut figures.progress.lock());
    });
}
