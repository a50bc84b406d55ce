//! Encodes the outcomes of a single-key call into its response.

use std::sync::Arc;

use bytes::Bytes;
use ringhold_engine::{Block, Engine, Item, Outcome, reply_bytes};
use ringhold_model::wire::{Fault, ItemRef, PointAnswer, PointOptions, PointResult, REPLY_BYTES_MAX, SHARED_BYTES_MIN};
use ringhold_rpc::{FRAME_BYTES_MAX, ReplyBuffer};

use crate::{
    execution::{Job, threads::off_worker},
    node::Node,
};

/// The highest [encoding cost](Item::encoding_cost) of a response that a worker encodes, which takes about a
/// millisecond.
const WORKER_COST_MAX: u64 = 4 << 20;
/// The bytes of a frame that are set aside for each further result, apart from its value.
const RESULT_BYTES: usize = 256;

/// Drops the members that the client does not want. Returns whether the response is too expensive for a worker.
#[inline]
pub(super) fn prepare(outcomes: &mut [Outcome], options: PointOptions) -> bool {
    let mut cost = 0;
    for outcome in outcomes {
        match outcome {
            Outcome::Hit(item) => {
                if options.omits_members {
                    item.omit_members();
                }
                cost += item.encoding_cost();
            }
            Outcome::Swapped { previous: Some(item), .. } => cost += item.encoding_cost(),
            _ => {}
        }
    }
    cost > WORKER_COST_MAX
}

/// Encodes a response, on a blocking thread if it is expensive.
pub(super) async fn encode(
    node: &Arc<Node>,
    job: Job,
    mut outcomes: Vec<Outcome>,
    options: PointOptions,
) -> Result<Vec<u8>, Fault> {
    match prepare(&mut outcomes, options) {
        true => {
            let encoding = node.clone();
            off_worker(&node.executor, job.key.0.into(), move |_| encoded(&encoding, job, &mut outcomes)).await
        }
        false => encoded(node, job, &mut outcomes),
    }
}

pub(super) fn encoded(node: &Node, job: Job, outcomes: &mut [Outcome]) -> Result<Vec<u8>, Fault> {
    let engine = node.engine().ok_or(Fault::NotFormed)?;
    let mut reply = ReplyBuffer::default();
    put(node, engine, job, outcomes, &mut reply)?;
    Ok(reply.into_bytes())
}

pub(super) fn put(
    node: &Node,
    engine: &Engine,
    job: Job,
    outcomes: &mut [Outcome],
    reply: &mut ReplyBuffer,
) -> Result<(), Fault> {
    open(engine, job, outcomes);
    let head = PointAnswer { view: engine.applied_index(), results: outcomes.len() };
    reply.write(&head).map_err(|_| Fault::Malformed)?;
    for (outcome, result) in outcomes.iter().zip(bounded(outcomes)) {
        match (outcome, &result) {
            (_, PointResult::Hit(hit)) if hit.value.len() >= SHARED_BYTES_MIN && job.omits_large_values => {
                let described = PointResult::Hit(ItemRef { value: &[], ..hit.clone() });
                described.write(reply.end()).map_err(|_| Fault::Malformed)?;
            }
            (Outcome::Hit(item), PointResult::Hit(hit)) if hit.value.len() >= SHARED_BYTES_MIN => {
                put_shared(item, hit, reply);
            }
            _ => result.write(reply.end()).map_err(|_| Fault::Malformed)?,
        }
    }
    node.diagnostics.times.note(engine, job, outcomes);
    Ok(())
}

/// Appends a hit whose value is sent straight from its record.
#[cold]
fn put_shared(item: &Item, hit: &ItemRef<'_>, reply: &mut ReplyBuffer) {
    struct Value(Block);

    impl AsRef<[u8]> for Value {
        fn as_ref(&self) -> &[u8] {
            self.0.value()
        }
    }

    hit.write_before_value(reply.end());
    reply.append_shared(Bytes::from_owner(Value(item.block.clone())));
    hit.write_after_value(reply.end());
}

/// Decompresses and decrypts the values in `outcomes`, and fails those that no longer fit into the response. Faults
/// are put in the caller's terms.
fn open(engine: &Engine, job: Job, outcomes: &mut [Outcome]) {
    let mut room = Room::new(outcomes.len(), 0);
    for outcome in outcomes {
        let (item, otherwise) = match outcome {
            Outcome::Hit(item) => (item, None),
            // The swap has been applied, so if its previous value cannot be returned, the outcome is reported as
            // unknown.
            Outcome::Swapped { previous: Some(item), .. } => (&mut **item, Some(Fault::Unknown)),
            Outcome::Failed(fault) => {
                fault.translate_for(job.level);
                continue;
            }
            _ => continue,
        };
        if item.block.is_apart()
            && let Err(fault) = room.take(item.info().size as usize).and_then(|()| engine.open(job.key, item))
        {
            *outcome = Outcome::Failed(otherwise.unwrap_or(fault));
        }
    }
}

/// Converts outcomes into wire results, failing those whose values no longer fit into the response.
fn bounded(outcomes: &[Outcome]) -> impl Iterator<Item = PointResult<'_>> {
    // The replies of programs cannot be omitted, so their space is reserved first. The engine has already limited their
    // size.
    let mut room = Room::new(outcomes.len(), reply_bytes(outcomes));
    // If the engine executed the request in several parts, its programs' replies together can exceed `REPLY_BYTES_MAX`.
    // They must still fit into one RPC frame.
    let mut replies_room = REPLY_BYTES_MAX + REPLY_BYTES_MAX / 2;
    outcomes.iter().map(move |outcome| {
        let result = outcome.map(Item::full, Fault::clone);
        let (item, otherwise) = match &result {
            PointResult::Ran { replies, .. } if replies.len() > replies_room => {
                return PointResult::Failed(Fault::ReplyLost);
            }
            PointResult::Ran { replies, .. } => {
                replies_room -= replies.len();
                return result;
            }
            PointResult::Hit(item) => (item, None),
            // The swap has been applied, so if its previous value cannot be returned, the outcome is reported as
            // unknown.
            PointResult::Swapped { previous: Some(item), .. } => (&**item, Some(Fault::Unknown)),
            _ => return result,
        };
        match room.take(item.value.len() + item.metadata.map_or(0, <[u8]>::len)) {
            Ok(()) => result,
            Err(fault) => PointResult::Failed(otherwise.unwrap_or(fault)),
        }
    })
}

/// The bytes that a response has left for values. They share [`REPLY_BYTES_MAX`], except for a value that is larger than
/// that by itself and could otherwise never be read. Only the frame limits such a value.
struct Room {
    shared: usize,
    /// The rest of the frame.
    spare: usize,
}

impl Room {
    fn new(results: usize, reserved_bytes: usize) -> Self {
        Self {
            shared: REPLY_BYTES_MAX.saturating_sub(reserved_bytes),
            spare: FRAME_BYTES_MAX
                .saturating_sub(REPLY_BYTES_MAX.max(reserved_bytes) + results.saturating_sub(1) * RESULT_BYTES),
        }
    }

    #[inline]
    fn take(&mut self, bytes: usize) -> Result<(), Fault> {
        match self.shared.checked_sub(bytes) {
            Some(left) => self.shared = left,
            None => self.take_oversized(bytes)?,
        }
        Ok(())
    }

    #[cold]
    fn take_oversized(&mut self, bytes: usize) -> Result<(), Fault> {
        let left = (self.shared + self.spare).checked_sub(bytes).filter(|_| bytes > REPLY_BYTES_MAX);
        (self.shared, self.spare) = (left.ok_or(Fault::ReplyFull { max: REPLY_BYTES_MAX as u64 })?, 0);
        Ok(())
    }
}
