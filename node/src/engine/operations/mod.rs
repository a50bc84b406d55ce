//! Reads and writes of single keys.

pub(super) mod check;
mod claim;
mod draft;
mod edit;
mod frame;
mod members;
pub(super) mod point;
pub(super) mod prepare;
mod reads;
pub(super) mod small;
pub(super) mod stub_write;
mod superseded;
pub(super) mod values;
pub(super) mod write;
