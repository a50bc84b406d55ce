//! An exclusive lock that keeps other processes out of a file or folder.

use std::fs::{File, TryLockError};

/// An exclusive lock on an open file or folder. It is released when this value is dropped, or when the process ends.
#[derive(Debug)]
pub struct Lock(File);

impl Lock {
    /// Acquires the lock without blocking.
    ///
    /// # Errors
    /// Fails if the file is already locked, or if the file system does not support locks.
    pub fn take(file: File) -> Result<Self, TryLockError> {
        file.try_lock().map(|()| Self(file))
    }
}

impl Drop for Lock {
    /// Unlocks explicitly. Closing the file is not enough, because a child process shares the descriptor between `fork`
    /// and `exec`.
    fn drop(&mut self) {
        if let Err(error) = self.0.unlock() {
            tracing::warn!(%error, "cannot release a file lock; it ends when the file is closed");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dropping_the_lock_releases_it_despite_a_duplicated_descriptor() {
        let folder = tempfile::tempdir().unwrap();
        let lock = Lock::take(File::open(folder.path()).unwrap()).unwrap();
        let _copy = lock.0.try_clone().unwrap();
        assert!(matches!(Lock::take(File::open(folder.path()).unwrap()), Err(TryLockError::WouldBlock)));
        drop(lock);
        Lock::take(File::open(folder.path()).unwrap()).unwrap();
    }
}
