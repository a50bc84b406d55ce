//! Passes each call of the data channel to its handler.

use std::sync::Arc;

use ringhold_model::wire::{Fault, Glimpse, Method};
use ringhold_rpc::{
    Call, Handled, LaterReply, Service,
    overload::Queueing,
    trace::{Kind, Span, TraceContext},
};

use super::{
    backup, behind, changes, claims, commit_age, compression, diagnosis, fence, intents, key_wait, many,
    other_backends, point,
    relay::{self, Relay},
    replicate::{self, Lanes},
    room, shedding,
};
use crate::{node::Node, pubsub};

/// The service of the data channel. All connections of a node must share one.
#[derive(Debug)]
pub(crate) struct DataService {
    node: Arc<Node>,
    /// The order of each peer's replication requests, while one of them is applied on a blocking thread.
    lanes: Lanes,
    relay: Arc<Relay>,
}

impl Service for DataService {
    fn call(&self, call: Call<'_>) -> Handled {
        // Routers poll the relay all the time, which must not keep the node from becoming idle.
        if call.method != Method::Relay {
            self.node.base.pace.note_activity();
        }
        match call.trace {
            None => self.dispatch(call),
            Some(caller) => self.traced(caller, call),
        }
    }

    fn prefetch(&self, calls: &mut dyn Iterator<Item = (Method, &[u8])>) {
        if let Some(engine) = self.node.engine() {
            let glimpse = |(method, body): (Method, _)| match method {
                Method::Point => Glimpse::of(body),
                _ if method.has_point_options() => Glimpse::of(<[u8]>::get(body, 1..)?),
                _ => None,
            };
            engine.prefetch(calls.filter_map(glimpse));
        }
    }

    fn queueing(&self, method: Method, body: &[u8]) -> Queueing {
        shedding::queueing(method, body)
    }

    fn note_shed(&self, method: Method, body: &[u8]) {
        shedding::count_for_link(&self.node, method, body);
    }
}

impl DataService {
    pub(crate) fn new(node: Arc<Node>) -> Self {
        Self { node, lanes: Lanes::default(), relay: Arc::default() }
    }

    /// Handles a call inside a server span, if the trace is sampled.
    fn traced(&self, caller: TraceContext, call: Call<'_>) -> Handled {
        // The options of a single-key call do not change the name of its span.
        let name = format!("{:?}", if call.method.has_point_options() { Method::Point } else { call.method });
        let Some(mut span) = Span::begin(Kind::Server, name, Some(caller)) else { return self.dispatch(call) };
        let within = async |mut span: Span, reply: LaterReply| {
            let reply = span.run(reply).await;
            reply.inspect_err(|fault| span.fail(fault))
        };
        match self.dispatch(call) {
            Handled::Later(reply) => Handled::later(async move { within(span, reply).await }),
            Handled::Delayed(reply) => Handled::delayed(async move { within(span, reply).await }),
            Handled::Failed(fault) => {
                span.fail(&fault);
                Handled::Failed(fault)
            }
            Handled::Replied => Handled::Replied,
        }
    }

    fn dispatch(&self, call: Call<'_>) -> Handled {
        match call.method {
            Method::Point | Method::PointWith | Method::PointWait => point::call(&self.node, call),
            Method::PointAndBackends => other_backends::call(&self.node, call),
            Method::PointAndAge => commit_age::call(&self.node, call),
            Method::Decision | Method::Intents => intents::call(&self.node, call),
            Method::Scan
            | Method::FirstKeys
            | Method::UncountedKeys
            | Method::TaggedKeys
            | Method::Count
            | Method::Remove
            | Method::SharedRemove
            | Method::Purge
            | Method::Survey
            | Method::Stats
            | Method::Analytics
            | Method::History
            | Method::Simulations
            | Method::Diagnosis
            | Method::LargestKeys
            | Method::Release => many::call(&self.node, call),
            Method::Replicate => replicate::call(&self.node, &self.lanes, call),
            Method::ReadNotes => replicate::read_notes(&self.node, &call),
            Method::Progress => replicate::progress(&self.node, call.reply),
            Method::Settle => replicate::settle(&self.node, call),
            Method::Room => room::call(&self.node, &call),
            Method::Behind => behind::call(&self.node, call),
            Method::PubSub => pubsub::call(&self.node.base, &self.node.pubsub, call),
            Method::KeyWait => key_wait::call(&self.node, call),
            Method::Changes => changes::call(&self.node, call),
            Method::Fence | Method::SharedFence => fence::call(&self.node, call),
            Method::DataKey => backup::data_key(&self.node, call),
            Method::ForeignRows => backup::foreign_rows(&self.node, call),
            Method::Compression => compression::call(&self.node, call),
            Method::Why => diagnosis::why(&self.node, call),
            Method::Relay => relay::call(&self.node, &self.relay, call),
            Method::ClaimEnd => claims::call(&self.node, call),
            _ => Handled::Failed(Fault::Malformed),
        }
    }
}
