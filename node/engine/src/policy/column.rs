//! Side storage for per-slot policy data. It is allocated in chunks, so that growing never copies and little memory is
//! wasted.

/// The number of slots per chunk.
const CHUNK: usize = 512;

/// One extra value per slot, stored in chunks. A slot that was never set has the default value.
#[derive(Debug)]
pub(super) struct Column<T>(Vec<Box<[T]>>);

impl<T> Default for Column<T> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<T: Copy + Default + PartialEq> Column<T> {
    pub(super) fn get(&self, at: u32) -> T {
        let chunk = self.0.get(at as usize / CHUNK);
        chunk.and_then(|chunk| chunk.get(at as usize % CHUNK)).copied().unwrap_or_default()
    }

    /// Sets a slot's value. Setting the default does not allocate a chunk.
    pub(super) fn set(&mut self, at: u32, value: T) {
        let chunk = at as usize / CHUNK;
        if value == T::default() && self.0.get(chunk).is_none_or(|chunk| chunk.is_empty()) {
            return;
        }
        if self.0.len() <= chunk {
            self.0.resize_with(chunk + 1, Box::default);
        }
        if self.0[chunk].is_empty() {
            self.0[chunk] = vec![T::default(); CHUNK].into_boxed_slice();
        }
        self.0[chunk][at as usize % CHUNK] = value;
    }

    /// Frees the chunks that only the slots from `len` on use.
    pub(super) fn truncate(&mut self, len: usize) {
        self.0.truncate(len.div_ceil(CHUNK));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_stay_where_they_were_put_and_zeros_take_no_room() {
        let mut column = Column::<u64>::default();
        column.set(7, 0);
        assert!(column.0.is_empty());
        column.set(5_000, 9);
        column.set(5_001, 0);
        assert_eq!([0, 4_999, 5_000, 5_001, 1 << 20].map(|at| column.get(at)), [0, 0, 9, 0, 0]);
        assert_eq!(column.0.iter().filter(|chunk| !chunk.is_empty()).count(), 1);
        column.set(5_000, 0);
        assert_eq!(column.get(5_000), 0);
    }
}
