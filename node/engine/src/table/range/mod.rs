//! What a shard keeps of a range besides its records: effects in order, who waits for them, what is to be sent.

pub(crate) mod commit;
pub(crate) mod delta;
pub(crate) mod demand;
pub(crate) mod effect;
pub(crate) mod fills;
pub(crate) mod outbox;
pub(crate) mod record;
pub(crate) mod state;
pub(crate) mod sums;
pub(crate) mod unreported;

pub use self::commit::*;
pub(crate) use self::{demand::*, effect::*, outbox::*, record::*, state::*};
