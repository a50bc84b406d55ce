//! An exclusive lock that keeps other processes out of a file or folder.

use std::fs::{File, TryLockError};

/// The lock of an open file or folder, held as long as this lives, at most until the process ends.
#[derive(Debug)]
pub struct Lock(File);

impl Lock {
    /// Takes it, or says at once that it cannot.
    ///
    /// # Errors
    /// Somebody else holds it, or the file system knows no locks.
    pub fn take(file: File) -> Result<Self, TryLockError> {
        file.try_lock().map(|()| Self(file))
    }
}

impl Drop for Lock {
    /// Closing the file would not do: a process that is being started has a copy of it until it runs its own program.
    fn drop(&mut self) {
        if let Err(error) = self.0.unlock() {
            tracing::warn!(%error, "cannot unlock a file");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_ends_with_its_holder_whoever_has_a_copy_of_the_file() {
        let folder = tempfile::tempdir().unwrap();
        let lock = Lock::take(File::open(folder.path()).unwrap()).unwrap();
        let _copy = lock.0.try_clone().unwrap();
        assert!(matches!(Lock::take(File::open(folder.path()).unwrap()), Err(TryLockError::WouldBlock)));
        drop(lock);
        Lock::take(File::open(folder.path()).unwrap()).unwrap();
    }
}
