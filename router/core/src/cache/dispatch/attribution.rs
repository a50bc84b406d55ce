//! Tells the nodes which client is behind a request that may remove keys, so that they can say later who did.

use ringhold_model::wire::{Attribution, encode_onto};
use serde::{Serialize, Serializer};

use crate::{identity::Payer, usage};

/// The operations of a frame that may remove keys, in runs of the same command: the first and the last operation id, and
/// the command's name unless it is the current request's.
pub(super) type Removers = smallvec::SmallVec<(u64, u64, Option<&'static str>), 2>;

/// A request that is followed by an optional value, such as its attribution.
pub(super) struct WithTrailer<R, T>(pub(super) R, pub(super) Option<T>);

impl<R: Serialize, T: Serialize> Serialize for WithTrailer<R, T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match &self.1 {
            Some(trailer) => (&self.0, trailer).serialize(serializer),
            None => self.0.serialize(serializer),
        }
    }
}

/// Adds an operation to the runs.
pub(super) fn add_remover(runs: &mut Removers, n: u64, command: Option<&'static str>) {
    match runs.last_mut() {
        Some((_, last, known)) if *known == command && *last < n => *last = n,
        _ => runs.push((n, n, command)),
    }
}

/// Appends the attribution of the current request to an encoded request. It appends nothing for work that has no client.
pub(super) fn append_attribution(runs: &[(u64, u64, Option<&'static str>)], out: &mut Vec<u8>) {
    usage::with_origin(|origin| {
        let current =
            if runs.iter().any(|(.., command)| command.is_none()) { origin.command.to_string() } else { String::new() };
        let attribution = Attribution {
            credential: if let Some(Payer::Holder(name)) = origin.caller { name } else { "" },
            address: origin.address.ip().to_canonical(),
            commands: runs.iter().map(|&(first, last, command)| (first, last, command.unwrap_or(&current))).collect(),
        };
        encode_onto(&attribution, out).expect("strings and numbers can be encoded");
    });
}
