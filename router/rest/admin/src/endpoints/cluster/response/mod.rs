//! The response types of the operator's endpoints, which the command line also reads.
//!
//! Comments on fields are published in the OpenAPI document. A field whose name is enough has none.

#![expect(missing_docs, reason = "a comment would be published")]

mod backup;
mod change;
mod plan;
mod safety;
mod state;
mod status;

pub use self::{backup::*, change::*, plan::*, safety::*, state::*, status::*};
