//! Records spans with the OpenTelemetry SDK, and exports them to a collector, as OTLP over HTTP in JSON.
//!
//! A dedicated thread sends the spans in batches. Tracing never delays a request: spans that the collector rejects or
//! cannot keep up with are dropped.

mod collector;

use std::{borrow::Cow, env, ffi::OsString, time::Duration};

use anyhow::Context as _;
use opentelemetry::{
    Context, KeyValue, SpanId, TraceFlags, TraceId,
    trace::{
        Span as _, SpanContext, SpanKind, Status, TraceContextExt as _, TraceState, Tracer as _, TracerProvider as _,
    },
};
use opentelemetry_otlp::{Protocol, RetryPolicy, SpanExporter, WithExportConfig as _, WithHttpConfig as _};
use opentelemetry_sdk::{
    Resource,
    trace::{self as sdk, BatchConfigBuilder, BatchSpanProcessor, SdkTracer, SdkTracerProvider, SpanLimits},
};
use ringhold_rpc::trace::{self, Keeper, Kept, Kind, TraceContext, Value};

use self::collector::Collector;
use crate::{
    build_info,
    settings::{Role, Sampler, TraceSettings, unsupported_trace_variables},
};

/// The maximum number of spans waiting to be exported. Further spans are dropped.
const QUEUED_SPANS_MAX: usize = 8_192;
/// The maximum number of spans in one export request.
const BATCH_SPANS_MAX: usize = 512;
/// The longest time for which spans wait for a full batch.
const BATCH_WAIT: Duration = Duration::from_secs(1);
/// The timeout for the final batch, which delays the exit of the process.
const FINAL_BATCH_TIMEOUT: Duration = Duration::from_secs(5);

/// Exports the remaining spans when it is dropped.
pub(crate) struct Traces(SdkTracerProvider);

/// Starts recording and exporting spans, if a collector is configured.
pub(crate) fn start(settings: &TraceSettings, role: Role) -> anyhow::Result<Option<Traces>> {
    let Some(endpoint) = &settings.endpoint else { return Ok(None) };
    let text = |(name, value): (OsString, OsString)| Some((name.into_string().ok()?, value.into_string().ok()?));
    for warning in unsupported_trace_variables(env::vars_os().filter_map(text)) {
        tracing::warn!("{warning}");
    }
    // Every option is set, because the SDK would read a missing one from the environment, past the settings.
    let exporter = SpanExporter::builder()
        .with_http()
        .with_protocol(Protocol::HttpJson)
        .with_endpoint(endpoint)
        .with_timeout(settings.timeout)
        .with_retry_policy(RetryPolicy::disabled())
        .with_http_client(Collector::new(endpoint, settings)?)
        .build()
        .context("the exporter of traces cannot be created")?;
    let batches = BatchConfigBuilder::default()
        .with_max_queue_size(QUEUED_SPANS_MAX)
        .with_max_export_batch_size(BATCH_SPANS_MAX)
        .with_scheduled_delay(BATCH_WAIT);
    let attributes = resource(&settings.attributes, role).into_iter().map(|(name, value)| KeyValue::new(name, value));
    let provider = SdkTracerProvider::builder()
        .with_span_processor(BatchSpanProcessor::new(exporter, batches.build()))
        .with_sampler(sampler(settings.sampler))
        .with_span_limits(SpanLimits::default())
        .with_resource(Resource::builder_empty().with_attributes(attributes).build())
        .build();
    trace::keep(Box::new(Tracer(provider.tracer("ringhold"))));
    Ok(Some(Traces(provider)))
}

fn sampler(Sampler { follows_parent, share }: Sampler) -> sdk::Sampler {
    let by_share = sdk::Sampler::TraceIdRatioBased(share);
    if follows_parent { sdk::Sampler::ParentBased(Box::new(by_share)) } else { by_share }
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
        // The collector's client logs a failed export.
        let _ = self.0.shutdown_with_timeout(FINAL_BATCH_TIMEOUT);
    }
}

/// The SDK's tracer, behind the interface that the other crates use.
struct Tracer(SdkTracer);

impl Keeper for Tracer {
    fn begin(&self, kind: Kind, name: Cow<'static, str>, parent: Option<TraceContext>) -> Option<Box<dyn Kept>> {
        let parent = parent.map_or_else(Context::new, |TraceContext { trace, span, is_sampled }| {
            let flags = TraceFlags::default().with_sampled(is_sampled);
            let parent = SpanContext::new(TraceId::from(trace), SpanId::from(span), flags, true, TraceState::NONE);
            Context::new().with_remote_span_context(parent)
        });
        let kind = match kind {
            Kind::Server => SpanKind::Server,
            Kind::Client => SpanKind::Client,
        };
        let span = self.0.span_builder(name).with_kind(kind).start_with_context(&self.0, &parent);
        span.is_recording().then(|| Box::new(OpenSpan(span)) as Box<dyn Kept>)
    }
}

/// A span in progress. Dropping it ends the span and queues it for export.
struct OpenSpan(sdk::Span);

impl Kept for OpenSpan {
    fn context(&self) -> TraceContext {
        let context = self.0.span_context();
        TraceContext {
            trace: u128::from_be_bytes(context.trace_id().to_bytes()),
            span: u64::from_be_bytes(context.span_id().to_bytes()),
            is_sampled: context.is_sampled(),
        }
    }

    fn note(&mut self, name: &'static str, value: Value) {
        self.0.set_attribute(match value {
            Value::Text(text) => KeyValue::new(name, text),
            Value::Number(number) => KeyValue::new(name, number),
        });
    }

    fn fail(&mut self, why: String) {
        self.0.set_status(Status::error(why));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sampler_keeps_its_share_and_follows_what_a_trace_began_with_where_it_is_to() {
        let kept = |follows_parent, share, parent| {
            let provider = SdkTracerProvider::builder().with_sampler(sampler(Sampler { follows_parent, share }));
            let begins = Tracer(provider.build().tracer("test"));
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
