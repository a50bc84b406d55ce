//! Clears a space with a single Raft log entry, however many records it has (rule O1).
//!
//! Nodes apply the entry at different times. One client must not read a record after another has seen that it is gone,
//! so the space is *silenced* first: its replicas serve no reads until the last node has applied the entry. In that
//! period only a key's primary serves it.

use std::{collections::HashMap, time::Duration};

use bytes::Bytes;
use futures_util::future::{BoxFuture, join};
use ringhold_model::{
    Generation, NodeId,
    cluster::{Caller, Command, Reply},
    fail_point::FailPoint,
    wire::{Fault, Method, PurgeReply, Selection, decode},
};
use ringhold_rpc::Deadline;

use super::{
    coverage::Coverage,
    dispatcher::Dispatcher,
    fan_out::{FanOut, Filter, NodeResult},
    scan::Total,
};
use crate::cache::{Applied, Failure, Reason};

/// The timeout of the proposal that lets replicas serve reads again after a clear. If the proposal fails, the leader
/// re-enables those reads later.
const END_WAIT: Duration = Duration::from_millis(500);

/// Whether replicas resume serving reads once all nodes have applied a clear.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Afterwards {
    /// Replicas serve reads again.
    Speak,
    /// Replicas still serve no reads, because the namespace is removed next.
    StaySilent,
}

/// The result of a clear that is committed in the Raft log.
#[derive(Debug)]
pub(crate) struct Cleared {
    /// The number of removed records, and the ranges that this count covers.
    pub total: Total,
    /// The nodes that have applied the clear. Nodes without a lease do not count as missing.
    pub reached: Coverage,
}

impl Cleared {
    /// Returns whether every serving node has applied the clear, so that no older record can be read.
    pub(crate) fn is_done(&self) -> bool {
        self.reached.missing.is_empty()
    }
}

impl Dispatcher {
    /// Clears a space. A new generation hides all older records at once. Then every serving node confirms that it has
    /// applied the clear and reports how many records it removed. Safe to retry. If `caller` is given, the clear is
    /// recorded in the audit log.
    pub(crate) fn remove_all<'s>(
        &'s self,
        filter: Filter<'s>,
        caller: Option<Caller>,
        afterwards: Afterwards,
        deadline: Deadline,
    ) -> BoxFuture<'s, Result<Cleared, Failure>> {
        Box::pin(async move {
            let Filter { namespace, backend, .. } = filter;
            let silence = self.silence(filter, deadline).await?;
            let clear = Command::Clear { namespace, backend };
            let clear = match caller {
                Some(caller) => clear.audited(caller),
                None => clear,
            };
            let decided = match self.propose(clear, deadline).await {
                Ok((index, Reply::Cleared(generation))) => Ok((index, generation)),
                Ok(_) => Err(Failure::unknown(Reason::Refused(Fault::Malformed))),
                Err(failure) => Err(failure),
            };
            let (index, generation) = match decided {
                Ok(decided) => decided,
                // The clear may still be committed, so reads from replicas must stay disabled. The leader re-enables them
                // later.
                Err(failure) if failure.applied == Applied::Unknown => return Err(failure),
                Err(failure) => {
                    self.end_silence(filter, silence).await;
                    return Err(failure);
                }
            };
            let applied = async {
                let reached = self.barrier(index, deadline).await;
                // Reads from replicas must stay disabled while any node may still serve the old generation. In that case
                // the leader re-enables them later.
                if reached.missing.is_empty() && afterwards == Afterwards::Speak {
                    self.end_silence(filter, silence).await;
                }
                reached
            };
            let (reached, total) = join(applied, self.purge(filter, generation, deadline)).await;
            Ok(Cleared { total: total?, reached })
        })
    }

    /// Stops replicas from serving reads of the space, and returns the log index from which they are stopped. This is
    /// needed even if the router's view shows no replicas, because some may be added before the nodes apply the clear.
    async fn silence(&self, filter: Filter<'_>, deadline: Deadline) -> Result<Option<u64>, Failure> {
        let Filter { namespace, backend, .. } = filter;
        if FailPoint::ReadCopiesDuringClear.is_set() {
            return Ok(None);
        }
        let (index, reply) = self.propose(Command::Silence { namespace, backend }, deadline).await?;
        let Reply::Silenced(since) = reply else { return Err(Failure::not_applied(Reason::Refused(Fault::Malformed))) };
        if self.barrier(index, deadline).await.missing.is_empty() {
            return Ok(Some(since));
        }
        self.end_silence(filter, Some(since)).await;
        Err(Failure::not_applied(Reason::Unavailable))
    }

    async fn end_silence(&self, filter: Filter<'_>, since: Option<u64>) {
        let Filter { namespace, backend, .. } = filter;
        let Some(since) = since else { return };
        let ended = self.propose(Command::EndSilence { namespace, backend, since }, Deadline::after(END_WAIT)).await;
        if let Err(failure) = ended {
            tracing::debug!(?failure, "replicas answer no reads until the leader ends the clear");
        }
    }

    /// Frees and counts the records that a clear has hidden. The router's view must already include the clear.
    async fn purge(&self, filter: Filter<'_>, generation: Generation, deadline: Deadline) -> Result<Total, Failure> {
        // Nodes count removed records by the clear's log index, so send that index even if the view is newer by now.
        let ask = |selection| Selection { view: generation.0, ..selection };
        let read = |node, frame: &Bytes| {
            let reply: PurgeReply = decode(frame)?;
            let done = if reply.generation >= generation { reply.done } else { Vec::new() };
            Ok(NodeResult { value: (node, reply.removed), done, view: reply.view })
        };
        // Each response holds the node's total for this clear, so only the last response of each node is counted.
        let mut removed = HashMap::<NodeId, u64>::new();
        let merge = |(node, total)| {
            removed.insert(node, total);
            0
        };
        let coverage = self.gather(FanOut::all(Method::Purge, filter), ask, read, merge, deadline).await?;
        Ok(Total { count: removed.values().sum(), coverage })
    }
}
