//! Counters that every request updates, kept per thread and added up by their readers.

use std::sync::{
    OnceLock,
    atomic::{AtomicUsize, Ordering::Relaxed},
};

use parking_lot::{Mutex, MutexGuard};

/// The number of stripes. Further threads share them.
const STRIPES: usize = 16;

/// One value, which gets a stripe for each thread when two of them first collide on it. Quiet values thus stay small.
#[derive(Debug, Default)]
pub(crate) struct Striped<T> {
    common: Mutex<T>,
    stripes: OnceLock<Box<[Stripe<T>; STRIPES]>>,
}

/// A value that shares no cache line.
#[derive(Debug, Default)]
#[repr(align(128))]
struct Stripe<T>(Mutex<T>);

impl<T: Default> Striped<T> {
    /// Locks the part that the current thread should update.
    #[inline]
    pub(crate) fn own(&self) -> MutexGuard<'_, T> {
        if self.stripes.get().is_none()
            && let Some(common) = self.common.try_lock()
        {
            return common;
        }
        self.own_stripe()
    }

    #[inline(never)]
    fn own_stripe(&self) -> MutexGuard<'_, T> {
        static THREADS: AtomicUsize = AtomicUsize::new(0);
        thread_local!(static STRIPE: usize = THREADS.fetch_add(1, Relaxed) % STRIPES);
        self.stripes.get_or_init(Box::default)[STRIPE.with(|at| *at)].0.lock()
    }

    /// Locks the part that all threads share, for data that must not be split.
    pub(crate) fn common(&self) -> MutexGuard<'_, T> {
        self.common.lock()
    }

    /// Locks each part in turn.
    pub(crate) fn all(&self) -> impl Iterator<Item = MutexGuard<'_, T>> {
        let stripes = self.stripes.get().into_iter().flat_map(|stripes| stripes.iter().map(|stripe| &stripe.0));
        std::iter::once(&self.common).chain(stripes).map(Mutex::lock)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_split_only_after_a_collision_and_keeps_its_sum() {
        let value = Striped::<u32>::default();
        let add = || std::thread::scope(|scope| drop(scope.spawn(|| *value.own() += 1)));
        add();
        add();
        assert_eq!(value.all().map(|part| *part).collect::<Vec<_>>(), [2]);
        let held = value.own();
        add();
        drop(held);
        add();
        assert_eq!(*value.common(), 2);
        assert_eq!(value.all().map(|part| *part).sum::<u32>(), 4);
    }
}
