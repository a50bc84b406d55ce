//! Short inline lists, which avoid a heap allocation in each of millions of states.

use std::{
    cmp::Ordering,
    hash::{Hash, Hasher},
    ops::Deref,
};

/// An inline list of at most `MAX` items. Comparison and hashing ignore the unused slots.
#[derive(Clone, Copy, Debug)]
pub struct List<T, const MAX: usize> {
    items: [T; MAX],
    len: u8,
}

impl<T: Copy + Default, const MAX: usize> List<T, MAX> {
    /// Appends an item.
    ///
    /// # Panics
    /// If the list is full, which means that a scenario exceeds the model's limits.
    pub fn push(&mut self, item: T) {
        self.items[usize::from(self.len)] = item;
        self.len += 1;
    }

    /// Retains only the items for which `judge` returns true.
    pub fn keep(&mut self, judge: impl Fn(&T) -> bool) {
        *self = self.iter().copied().filter(judge).collect();
    }

    /// Iterates mutably over the items in order.
    pub fn iter_mut(&mut self) -> impl Iterator<Item = &mut T> {
        self.items.iter_mut().take(usize::from(self.len))
    }
}

impl<T: Copy + Default, const MAX: usize> Default for List<T, MAX> {
    fn default() -> Self {
        Self { items: [T::default(); MAX], len: 0 }
    }
}

impl<T: Copy + Default, const MAX: usize> FromIterator<T> for List<T, MAX> {
    fn from_iter<I: IntoIterator<Item = T>>(items: I) -> Self {
        let mut list = Self::default();
        items.into_iter().for_each(|item| list.push(item));
        list
    }
}

impl<T, const MAX: usize> Deref for List<T, MAX> {
    type Target = [T];

    fn deref(&self) -> &[T] {
        &self.items[..usize::from(self.len)]
    }
}

impl<T: PartialEq, const MAX: usize> PartialEq for List<T, MAX> {
    fn eq(&self, other: &Self) -> bool {
        **self == **other
    }
}

impl<T: Eq, const MAX: usize> Eq for List<T, MAX> {}

impl<T: PartialOrd, const MAX: usize> PartialOrd for List<T, MAX> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        (**self).partial_cmp(&**other)
    }
}

impl<T: Ord, const MAX: usize> Ord for List<T, MAX> {
    fn cmp(&self, other: &Self) -> Ordering {
        (**self).cmp(&**other)
    }
}

impl<T: Hash, const MAX: usize> Hash for List<T, MAX> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        (**self).hash(hasher);
    }
}
