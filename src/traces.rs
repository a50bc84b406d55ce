//! Records spans and exports them to an OpenTelemetry collector, as OTLP over HTTP in JSON.
//!
//! The exporter is hand-written, because the few span fields used here do not justify the dozen crates of the official
//! one. A dedicated thread sends the spans in batches. Tracing never delays a request: spans that the collector rejects
//! or cannot keep up with are dropped, and a failed export is logged.

mod batch;

use std::{borrow::Cow, env, ffi::OsString, thread::JoinHandle, time::SystemTime};

use anyhow::Context as _;
use ringhold_rpc::trace::{self, Keeper, Kept, Kind, TraceContext, Value};
use tokio::sync::mpsc::{Sender, channel};

use self::batch::Collector;
use crate::{
    build_info,
    settings::{Role, Sampler, TraceSettings, unsupported_trace_variables},
};

/// The maximum number of spans waiting to be exported. Further spans are dropped.
const QUEUED_SPANS_MAX: usize = 8_192;

/// The handle of the export thread. Dropping it flushes the remaining spans and joins the thread.
pub(crate) struct Traces {
    spans: Sender<Message>,
    thread: Option<JoinHandle<()>>,
}

enum Message {
    Ended(Ended),
    /// The process is stopping, so the thread must flush and exit.
    Last,
}

/// The recorded data of a span.
#[derive(Debug)]
struct Ended {
    context: TraceContext,
    parent: Option<u64>,
    kind: Kind,
    name: Cow<'static, str>,
    begun: SystemTime,
    ended: SystemTime,
    notes: Vec<(&'static str, Value)>,
    /// The error message, if the traced operation failed.
    failure: Option<String>,
}

/// Starts recording and exporting spans, if a collector is configured.
pub(crate) fn start(settings: &TraceSettings, role: Role) -> anyhow::Result<Option<Traces>> {
    let Some(endpoint) = &settings.endpoint else { return Ok(None) };
    let text = |(name, value): (OsString, OsString)| Some((name.into_string().ok()?, value.into_string().ok()?));
    for warning in unsupported_trace_variables(env::vars_os().filter_map(text)) {
        tracing::warn!("{warning}");
    }
    let (sender, receiver) = channel(QUEUED_SPANS_MAX);
    let collector = Collector::new(endpoint, settings, resource(&settings.attributes, role))?;
    let thread = std::thread::Builder::new().name("traces".to_owned()).spawn(move || collector.run(receiver));
    let thread = thread.context("the thread that sends traces cannot be started")?;
    trace::keep(Box::new(Tracer { sampler: settings.sampler, spans: sender.clone() }));
    Ok(Some(Traces { spans: sender, thread: Some(thread) }))
}

/// Returns the resource attributes: the configured ones, plus defaults that name the service, this run of it, and its host.
fn resource(given: &[(String, String)], role: Role) -> Vec<(String, String)> {
    let known = [
        ("service.name", format!("ringhold-{role}")),
        ("service.version", build_info::VERSION.to_owned()),
        ("service.instance.id", format!("{:032x}", rand::random::<u128>())),
        ("host.name", rustix::system::uname().nodename().to_string_lossy().into_owned()),
    ];
    let is_given = |name: &str| given.iter().any(|(other, _)| other == name);
    let known = known.into_iter().filter(|(name, _)| !is_given(name)).map(|(name, value)| (name.to_owned(), value));
    known.chain(given.iter().cloned()).collect()
}

impl Drop for Traces {
    fn drop(&mut self) {
        // This fails only if the thread has already ended.
        let _ = self.spans.blocking_send(Message::Last);
        if let Some(thread) = self.thread.take() {
            // If the thread panicked, the panic hook has already logged it.
            let _ = thread.join();
        }
    }
}

/// The tracer, which starts the spans that the sampler selects.
struct Tracer {
    sampler: Sampler,
    spans: Sender<Message>,
}

impl Keeper for Tracer {
    fn begin(&self, kind: Kind, name: Cow<'static, str>, parent: Option<TraceContext>) -> Option<Box<dyn Kept>> {
        let trace = parent.map_or_else(|| rand::random::<u128>().max(1), |parent| parent.trace);
        let is_sampled = match parent {
            Some(parent) if self.sampler.follows_parent => parent.is_sampled,
            _ => is_in_share(trace, self.sampler.share),
        };
        let begun = SystemTime::now();
        let ended = Ended {
            context: TraceContext { trace, span: rand::random::<u64>().max(1), is_sampled },
            parent: parent.map(|parent| parent.span),
            kind,
            name,
            begun,
            ended: begun,
            notes: Vec::new(),
            failure: None,
        };
        is_sampled.then(|| Box::new(OpenSpan { span: Some(ended), spans: self.spans.clone() }) as Box<dyn Kept>)
    }
}

/// Returns whether a trace is within the sampled fraction. It depends only on the trace id, so all processes decide
/// alike.
fn is_in_share(trace: u128, share: f64) -> bool {
    let place = (trace as u64 >> 1) as f64 / (1u64 << 63) as f64;
    place < share
}

/// A span in progress. Dropping it ends the span and queues it for export.
struct OpenSpan {
    /// The span's data, which is moved out on drop.
    span: Option<Ended>,
    spans: Sender<Message>,
}

impl Kept for OpenSpan {
    fn context(&self) -> TraceContext {
        self.span.as_ref().expect("it is taken only by the end").context
    }

    fn note(&mut self, name: &'static str, value: Value) {
        self.span.iter_mut().for_each(|span| span.notes.push((name, value.clone())));
    }

    fn fail(&mut self, why: String) {
        self.span.iter_mut().for_each(|span| span.failure = Some(why.clone()));
    }
}

impl Drop for OpenSpan {
    fn drop(&mut self) {
        if let Some(span) = self.span.take() {
            // Drop the span if the queue is full, because the collector is not keeping up.
            let _ = self.spans.try_send(Message::Ended(Ended { ended: SystemTime::now(), ..span }));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sampler_keeps_its_share_and_follows_what_a_trace_began_with_where_it_is_to() {
        let (spans, _receiver) = channel(1);
        let kept = |follows_parent, share, parent| {
            let begins = Tracer { sampler: Sampler { follows_parent, share }, spans: spans.clone() };
            (0..1_000).filter(|_| begins.begin(Kind::Server, "a".into(), parent).is_some()).count()
        };
        assert_eq!((kept(true, 0.0, None), kept(true, 1.0, None)), (0, 1_000));
        assert!((150..350).contains(&kept(true, 0.25, None)));
        let parent = |is_sampled| Some(TraceContext { trace: 1, span: 1, is_sampled });
        assert_eq!((kept(true, 0.0, parent(true)), kept(true, 1.0, parent(false))), (1_000, 0));
        assert_eq!((kept(false, 0.0, parent(true)), kept(false, 1.0, parent(false))), (0, 1_000));
    }

    #[test]
    fn a_process_says_who_it_is_unless_it_was_told() {
        let pair = |name: &str, value: &str| (name.to_owned(), value.to_owned());
        let version = pair("service.version", build_info::VERSION);
        let (one, other) = (resource(&[], Role::Node), resource(&[], Role::Node));
        assert_eq!(one[..2], [pair("service.name", "ringhold-node"), version.clone()]);
        assert!(one[2].0 == "service.instance.id" && one[2] != other[2], "{one:?}");
        assert!(one[3].0 == "host.name" && !one[3].1.is_empty(), "{one:?}");
        let given = [
            pair("service.name", "eu"),
            pair("region", "west"),
            pair("host.name", "a"),
            pair("service.instance.id", "b"),
        ];
        assert_eq!(resource(&given, Role::Node), [&[version][..], &given].concat());
    }
}
