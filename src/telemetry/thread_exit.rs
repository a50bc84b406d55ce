//! Drops the log events of a thread that is exiting.
//!
//! The formatter keeps a thread-local buffer, and panics if it is used after that buffer was destroyed. A panic in a thread-local destructor
//! aborts the process, and sled logs from one when it collects its garbage.

use std::cell::Cell;

use tracing::{Event, Subscriber};
use tracing_subscriber::{Layer, layer::Context};

use crate::log_queue::Stderr;

thread_local! {
    /// Set when the thread begins to exit. It has no destructor, so it stays readable until the thread has ended.
    static IS_EXITING: Cell<bool> = const { Cell::new(false) };
    static NOTES_EXIT: NotesExit = const { NotesExit };
}

struct NotesExit;

impl Drop for NotesExit {
    fn drop(&mut self) {
        IS_EXITING.set(true);
    }
}

/// Returns the log formatter's writer, and initialises `NOTES_EXIT`, whose destructor sets `IS_EXITING`. The formatter
/// calls this after it has created its thread-local buffer. Thread-locals are destroyed in reverse order, so
/// `IS_EXITING` is set before that buffer is destroyed.
pub(super) fn stderr() -> Stderr {
    NOTES_EXIT.with(|_| ());
    Stderr
}

/// Filters out events once their thread is exiting. The formatter must write to [`stderr`].
pub(super) struct UntilThreadExit;

impl<S: Subscriber> Layer<S> for UntilThreadExit {
    fn event_enabled(&self, _: &Event<'_>, _: Context<'_, S>) -> bool {
        !IS_EXITING.get()
    }
}

#[cfg(test)]
mod tests {
    use std::{cell::OnceCell, sync::mpsc, thread};

    use tracing::{Dispatch, dispatcher::with_default};
    use tracing_subscriber::layer::SubscriberExt as _;

    use super::*;

    struct LogsOnDrop(Dispatch, mpsc::SyncSender<()>);

    impl Drop for LogsOnDrop {
        fn drop(&mut self) {
            with_default(&self.0, || tracing::info!("a thread-local destructor logs"));
            self.1.send(()).expect("the test waits");
        }
    }

    #[test]
    fn logging_from_a_thread_local_destructor_does_not_abort_the_process() {
        thread_local!(static LOCAL: OnceCell<LogsOnDrop> = const { OnceCell::new() });
        let dispatch = Dispatch::new(tracing_subscriber::fmt().with_writer(stderr).finish().with(UntilThreadExit));
        let (survived, has_survived) = mpsc::sync_channel(1);
        thread::spawn(move || {
            with_default(&dispatch, || {
                LOCAL.with(|local| _ = local.set(LogsOnDrop(dispatch.clone(), survived)));
                tracing::info!("the first event of a thread creates the formatter's buffer");
            });
        });
        assert_eq!(has_survived.recv(), Ok(()));
    }
}
