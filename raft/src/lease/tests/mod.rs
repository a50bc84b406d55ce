//! Tests of the lease rules, including what goes wrong when each rule is disabled.

mod book;
mod needed;
mod taking;
mod victims;
mod world;
