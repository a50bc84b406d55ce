//! Encodes a request's operations into frames, directly from the front end's buffers.

use ringhold_model::{
    FeatureLevel,
    config::Backend,
    wire::{Method, PointFrame, PointOp, PointOptions, SHARED_BYTES_MIN, parts::append},
};
use ringhold_rpc::{CallError, Deadline, PendingCall, overload::Queueing};
use tokio::time::Instant;

use super::{
    attribution::{Removers, add_remover, append_attribution},
    dispatcher::{Dispatcher, Scope},
    nodes::NodeConnection,
    op_window::OpenIds,
};
use crate::{
    cache::Request,
    usage::{self, Shedding},
    view::View,
};

pub(super) struct Batch<'b> {
    pub(super) dispatcher: &'b Dispatcher,
    pub(super) scope: Scope,
    pub(super) request: &'b Request<'b>,
    /// The operation ids that are reserved for this batch. An operation's id is the first of them plus its index.
    pub(super) ids: OpenIds<'b>,
}

/// An operation to send: its index in the batch, the hash of its key, and whether it is already in flight to another
/// node.
pub(super) type Chosen = (usize, u64, bool);

/// The properties that the operations of one frame share.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FrameKind {
    pub(super) backend: Backend,
    /// Whether an earlier attempt may have reached a node.
    pub(super) retry: bool,
    /// Whether the operations are reads that are sent to a replica instead of the primary.
    pub(super) any_copy: bool,
    /// Whether the operations wait at the node for keys that transactions hold.
    pub(super) waits: bool,
}

impl FrameKind {
    /// Returns the properties of a first attempt at the primary.
    pub(super) const fn first(backend: Backend) -> Self {
        Self { backend, retry: false, any_copy: false, waits: false }
    }
}

impl Batch<'_> {
    /// Returns whether the operations are several commands of a pipeline, which times out only if it makes no progress.
    #[inline]
    pub(super) fn is_pipeline(&self) -> bool {
        self.request.places() > 1 && self.request.options.is_pipeline
    }

    /// Sends `ops` to one node in one frame. If there is no response by `slow_at`, the returned call reports that it is
    /// slow.
    pub(super) fn send(
        &self,
        (view, connection): (&View, &NodeConnection),
        FrameKind { backend, retry, any_copy, waits }: FrameKind,
        (count, mut ops): (usize, impl Iterator<Item = Chosen>),
        (deadline, slow_at): (Deadline, Instant),
    ) -> Result<PendingCall, CallError> {
        let head = PointFrame {
            view: view.index(),
            namespace: self.scope.namespace,
            backend,
            router: self.dispatcher.router,
            lowest_open: self.dispatcher.window.lowest_open(),
            retry,
            any_copy,
            ops: count,
        };
        let (shedding, clients_hang_up) = if retry { (Shedding::Never, false) } else { usage::shedding() };
        let (may_shed, yields_to_full_links) =
            (shedding == Shedding::FullLinksAndBusyNodes, shedding != Shedding::Never);
        let options =
            PointOptions { may_shed, yields_to_full_links, clients_hang_up, waits, ..self.request.options }.to_byte();
        let (share, is_pipeline) = (self.scope.namespace.into(), self.is_pipeline());
        let queueing = Queueing { may_shed: yields_to_full_links, clients_hang_up, is_pipeline, ..Queueing::of(share) };
        let method = match options {
            _ if waits && view.state.level < FeatureLevel::WAITS_OPTION => Method::PointWait,
            _ if self.request.other_backends.is_some() => Method::PointAndBackends,
            _ if self.request.commit_age.is_some() => Method::PointAndAge,
            0 => Method::Point,
            _ => Method::PointWith,
        };
        let mut is_new = true;
        let times = (deadline, Some(slow_at));
        let call = connection.data.start((method, Some(queueing)), times, |out, splices| {
            if method.has_point_options() {
                out.push(options);
            }
            head.write(out);
            let mut removers = Removers::new();
            ops.try_for_each(|(at, hash, is_in_flight)| {
                let (Some(subject), Some(action)) = (self.request.subject(at), self.request.action(at)) else {
                    return Ok(());
                };
                is_new &= !action.continues_transaction();
                let mut op = PointOp { hash, epoch: view.route(hash).epoch, key: subject.key, action };
                if let Some(n) = op.action.n_mut() {
                    *n = self.ids.first + at as u64;
                    if op.action.may_remove() {
                        add_remover(&mut removers, self.ids.first + at as u64, self.request.command(at));
                    }
                } else if is_in_flight {
                    // The first attempt at this read is still in flight and already counts as an access to the item, so
                    // the hedged attempt must not count again.
                    op.action.omit_access();
                }
                op.write_with(out, |out, value| {
                    match (value.len() >= SHARED_BYTES_MIN).then(|| self.request.shared_value(at)) {
                        Some(Some(shared)) => splices.push(out.len(), shared),
                        _ => append(out, value),
                    }
                })
            })?;
            if !removers.is_empty() {
                append_attribution(&removers, out);
            }
            Ok(())
        })?;
        if yields_to_full_links && is_new {
            call.allow_shedding();
        }
        Ok(call)
    }
}
