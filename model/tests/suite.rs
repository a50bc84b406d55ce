//! The integration tests of this package, which check the structure of the whole workspace.

mod tidy;
