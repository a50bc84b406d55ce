//! Reads the backups and exports that only earlier releases have written.

mod backups;
mod exports;

pub(crate) use self::{backups::restore_covering_values, exports::closing_line};
