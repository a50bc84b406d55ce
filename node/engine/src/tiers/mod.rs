//! Records whose values a backend keeps, alone or beside memory.

pub(super) mod behind;
pub(super) mod cached_value;
pub(super) mod dropped;
pub(super) mod local;
