//! Reads the `OTEL_*` variables that concern traces over HTTP, following the OpenTelemetry specification.
//!
//! They are often set for all programs on a machine, so none of them prevents the start: an invalid value is ignored
//! with a warning, as the specification requires. Without an endpoint no traces are recorded, whatever else is set.

use std::time::Duration;

use percent_encoding::percent_decode_str;
use reqwest::header::{HeaderMap, HeaderName, HeaderValue};

use super::{
    error::SettingError,
    given::{Given, Origin},
    parse,
    types::{Sampler, TraceSettings},
    variables::{VARIABLES, Variable},
};

/// The upper bound of the export timeout, in milliseconds.
const TIMEOUT_MS_MAX: u64 = 3_600_000;
/// The supported samplers: the name, whether it follows the parent span's decision, and the fraction of other traces
/// that it keeps.
const SAMPLERS: &[(&str, bool, Share)] = &[
    ("always_on", false, Share::Fixed(1.0)),
    ("always_off", false, Share::Fixed(0.0)),
    ("traceidratio", false, Share::Given),
    ("parentbased_always_on", true, Share::Fixed(1.0)),
    ("parentbased_always_off", true, Share::Fixed(0.0)),
    ("parentbased_traceidratio", true, Share::Given),
];
/// The name prefixes of the variables that configure tracing.
const TRACE_PREFIXES: &[&str] = &[
    "OTEL_ATTRIBUTE_",
    "OTEL_BSP_",
    "OTEL_CONFIG_FILE",
    "OTEL_EVENT_",
    "OTEL_EXPORTER_OTLP_",
    "OTEL_LINK_",
    "OTEL_PROPAGATORS",
    "OTEL_SPAN_",
    "OTEL_TRACES_",
];
/// The prefixes within `OTEL_EXPORTER_OTLP_` that configure logs, metrics or profiles instead of traces.
const OTHER_SIGNAL_PREFIXES: &[&str] =
    &["OTEL_EXPORTER_OTLP_LOGS_", "OTEL_EXPORTER_OTLP_METRICS_", "OTEL_EXPORTER_OTLP_PROFILES_"];
/// Unsupported variables, each with the value that describes what Ringhold does anyway. Setting one to that value
/// causes no warning.
const DONE_ANYWAY: &[(&str, &str)] = &[
    ("OTEL_EXPORTER_OTLP_COMPRESSION", "none"),
    ("OTEL_EXPORTER_OTLP_PROTOCOL", "http/json"),
    ("OTEL_EXPORTER_OTLP_TRACES_COMPRESSION", "none"),
    ("OTEL_EXPORTER_OTLP_TRACES_PROTOCOL", "http/json"),
    ("OTEL_PROPAGATORS", "tracecontext"),
    ("OTEL_PROPAGATORS", "tracecontext,baggage"),
];

#[derive(Clone, Copy)]
enum Share {
    Fixed(f64),
    /// The fraction comes from `OTEL_TRACES_SAMPLER_ARG`.
    Given,
}

/// Reads all tracing settings, and adds a warning for each value that is ignored.
pub(super) fn traces(given: &Given, warnings: &mut Vec<String>) -> TraceSettings {
    let mut reader = Reader { given, warnings };
    let is_disabled = reader.read("OTEL_SDK_DISABLED", boolean) == Some(true);
    let is_sent = reader.read("OTEL_TRACES_EXPORTER", exporter) != Some(false);
    let (general, own) = (
        reader.read("OTEL_EXPORTER_OTLP_ENDPOINT", url),
        // This URL is used unchanged, whereas the general endpoint is a base to which `/v1/traces` is appended.
        reader.read("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", url),
    );
    let general = general.map(|url| format!("{}/v1/traces", url.trim_end_matches('/')));
    let mut attributes = reader.read("OTEL_RESOURCE_ATTRIBUTES", pairs).unwrap_or_default();
    if let Some(service) = reader.read("OTEL_SERVICE_NAME", parse::plain) {
        attributes.retain(|(name, _)| name != "service.name");
        attributes.push(("service.name".to_owned(), service));
    }
    TraceSettings {
        headers: reader
            .own_or_general(["OTEL_EXPORTER_OTLP_TRACES_HEADERS", "OTEL_EXPORTER_OTLP_HEADERS"], headers)
            .unwrap_or_default(),
        timeout: reader
            .own_or_general(["OTEL_EXPORTER_OTLP_TRACES_TIMEOUT", "OTEL_EXPORTER_OTLP_TIMEOUT"], timeout)
            .expect("the general one has a default"),
        sampler: reader.sampler(),
        endpoint: own.or(general).filter(|_| is_sent && !is_disabled),
        attributes,
    }
}

/// Returns a warning for each tracing variable in the environment that Ringhold does not support.
pub(crate) fn unsupported(environment: impl Iterator<Item = (String, String)>) -> Vec<String> {
    let starts = |name: &str, with: &[&str]| with.iter().any(|start| name.starts_with(start));
    let is_ignored = |(name, value): &(String, String)| {
        !value.is_empty()
            && starts(name, TRACE_PREFIXES)
            && !starts(name, OTHER_SIGNAL_PREFIXES)
            && Variable::named(name).is_none()
            && !DONE_ANYWAY.contains(&(name.as_str(), value.as_str()))
    };
    let warning = |(name, _): (String, String)| {
        format!("{name} is not supported and has no effect: spans are sent in batches, by OTLP over HTTP in JSON")
    };
    environment.filter(is_ignored).map(warning).collect()
}

struct Reader<'a> {
    given: &'a Given,
    warnings: &'a mut Vec<String>,
}

impl Reader<'_> {
    /// Reads a variable, falling back to its default with a warning if it is invalid. Returns `None` if there is
    /// neither a valid value nor a default.
    fn read<T>(&mut self, name: &'static str, parse: impl Fn(&str) -> Option<T>) -> Option<T> {
        let variable = variable(name);
        let (text, origin) = self.given.get(variable);
        if text.is_empty() {
            return None;
        }
        parse(text).or_else(|| {
            let error = SettingError::new(name, text, variable.expected, &origin);
            self.warnings.push(format!("{error}; it is ignored"));
            if variable.default.is_empty() { None } else { parse(variable.default) }
        })
    }

    /// Reads the trace-specific variable, or else the general one.
    fn own_or_general<T>(&mut self, names: [&'static str; 2], parse: impl Fn(&str) -> Option<T>) -> Option<T> {
        let [own, general] = names.map(|name| self.read(name, &parse));
        own.or(general)
    }

    fn sampler(&mut self) -> Sampler {
        let known = |text: &str| SAMPLERS.iter().find(|(name, ..)| text.eq_ignore_ascii_case(name)).copied();
        let (name, follows_parent, share) =
            self.read("OTEL_TRACES_SAMPLER", known).expect("there is a default, which is known");
        let share = match share {
            Share::Given => self.read("OTEL_TRACES_SAMPLER_ARG", ratio).expect("there is a default, which is a ratio"),
            Share::Fixed(share) => {
                let (text, origin) = self.given.get(variable("OTEL_TRACES_SAMPLER_ARG"));
                if origin != Origin::Default && ratio(text) != Some(1.0) {
                    self.warnings.push(format!("OTEL_TRACES_SAMPLER_ARG ({origin}) is ignored: {name} takes none"));
                }
                share
            }
        };
        Sampler { follows_parent, share }
    }
}

fn variable(name: &str) -> &'static Variable {
    VARIABLES.iter().find(|variable| variable.name == name).expect("the names read are those of the table")
}

/// Parses a boolean. The specification allows only `true` and `false`.
fn boolean(text: &str) -> Option<bool> {
    match text.to_ascii_lowercase().as_str() {
        "true" => Some(true),
        "false" => Some(false),
        _ => None,
    }
}

/// Parses `OTEL_TRACES_EXPORTER` into whether traces are exported over OTLP.
fn exporter(text: &str) -> Option<bool> {
    match text.to_ascii_lowercase().as_str() {
        "otlp" => Some(true),
        "none" => Some(false),
        _ => None,
    }
}

fn url(text: &str) -> Option<String> {
    parse::url(text, &["http", "https"])
}

fn ratio(text: &str) -> Option<f64> {
    text.parse().ok().filter(|share| (0.0..=1.0).contains(share))
}

fn timeout(text: &str) -> Option<Duration> {
    crate::units::parse_millis(text).filter(|ms| (1..=TIMEOUT_MS_MAX).contains(ms)).map(Duration::from_millis)
}

fn headers(text: &str) -> Option<HeaderMap> {
    let header = |(name, value): (String, String)| {
        let mut value = HeaderValue::from_bytes(value.as_bytes()).ok()?;
        value.set_sensitive(true);
        Some((HeaderName::try_from(name).ok()?, value))
    };
    pairs(text)?.into_iter().map(header).collect()
}

/// Parses percent-encoded `name=value,name=value`. One invalid pair invalidates the whole list, as the specification
/// requires.
fn pairs(text: &str) -> Option<Vec<(String, String)>> {
    parse::list(text, |pair| {
        let (name, value) = pair.split_once('=')?;
        let decoded = |text: &str| percent_decode_str(text.trim()).decode_utf8().ok().map(String::from);
        Some((decoded(name).filter(|name| !name.is_empty())?, decoded(value)?))
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    /// Returns the trace settings and the warnings that these variables produce.
    fn read(pairs: &[(&'static str, &str)]) -> (TraceSettings, Vec<String>) {
        let (mut given, mut warnings) = (Given::default(), Vec::new());
        given.add_flags(&pairs.iter().map(|(name, value)| (*name, (*value).to_owned())).collect::<BTreeMap<_, _>>());
        let settings = traces(&given, &mut warnings);
        (settings, warnings)
    }

    #[test]
    fn each_sampler_of_the_specification_does_what_it_says() {
        let sampler = |pairs: &[(&'static str, &str)]| {
            let (settings, warnings) = read(pairs);
            (settings.sampler.follows_parent, settings.sampler.share, warnings.len())
        };
        let (name, argument) = ("OTEL_TRACES_SAMPLER", "OTEL_TRACES_SAMPLER_ARG");
        assert_eq!(sampler(&[]), (true, 1.0, 0));
        assert_eq!(sampler(&[(argument, "0.25")]), (true, 0.25, 0), "as it always was");
        for (given, expected) in [
            ("always_on", (false, 1.0, 1)),
            ("always_off", (false, 0.0, 1)),
            ("TraceIdRatio", (false, 0.25, 0)),
            ("parentbased_always_on", (true, 1.0, 1)),
            ("parentbased_always_off", (true, 0.0, 1)),
            ("parentbased_traceidratio", (true, 0.25, 0)),
            ("xray", (true, 0.25, 1)),
        ] {
            assert_eq!(sampler(&[(name, given), (argument, "0.25")]), expected, "{given}");
        }
        assert_eq!(sampler(&[(name, "always_off")]), (false, 0.0, 0));
    }

    #[test]
    fn what_is_meant_for_other_programs_is_ignored_and_named() {
        for (name, value) in [
            ("OTEL_TRACES_SAMPLER", "jaeger_remote"),
            ("OTEL_TRACES_SAMPLER_ARG", "endpoint=http://localhost:14250,pollingIntervalMs=5000"),
            ("OTEL_TRACES_SAMPLER_ARG", "1.1"),
            ("OTEL_TRACES_EXPORTER", "zipkin"),
            ("OTEL_EXPORTER_OTLP_ENDPOINT", "collector:4317"),
            ("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", "grpc://collector"),
            ("OTEL_EXPORTER_OTLP_HEADERS", "hush"),
            ("OTEL_EXPORTER_OTLP_HEADERS", "a b=hush"),
            ("OTEL_EXPORTER_OTLP_TIMEOUT", "soon"),
            ("OTEL_RESOURCE_ATTRIBUTES", "a=%ff"),
            ("OTEL_SDK_DISABLED", "1"),
        ] {
            let (settings, warnings) = read(&[(name, value)]);
            assert_eq!(settings, read(&[]).0, "{name}={value}");
            assert!(warnings.len() == 1 && warnings[0].starts_with(name), "{name}={value}: {warnings:?}");
            assert!(!warnings[0].contains("hush"), "{warnings:?}");
        }
    }

    #[test]
    fn trace_specific_variables_override_the_general_ones() {
        let general = [
            ("OTEL_EXPORTER_OTLP_ENDPOINT", "http://c:4318/base/"),
            ("OTEL_EXPORTER_OTLP_HEADERS", "X-Api-Key=a%20b, other = c"),
            ("OTEL_EXPORTER_OTLP_TIMEOUT", "250"),
        ];
        let (settings, warnings) = read(&general);
        assert_eq!(settings.endpoint.as_deref(), Some("http://c:4318/base/v1/traces"));
        assert!(settings.headers["x-api-key"] == "a b" && settings.headers["other"] == "c");
        assert_eq!((settings.timeout, warnings.len()), (Duration::from_millis(250), 0));
        let own = [
            ("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", "https://t/here"),
            ("OTEL_EXPORTER_OTLP_TRACES_HEADERS", "a=b"),
            ("OTEL_EXPORTER_OTLP_TRACES_TIMEOUT", "1"),
        ];
        let (settings, _) = read(&[general, own].concat());
        assert_eq!(settings.endpoint.as_deref(), Some("https://t/here"));
        assert_eq!((settings.headers.len(), settings.timeout), (1, Duration::from_millis(1)));
        for off in [("OTEL_SDK_DISABLED", "TRUE"), ("OTEL_TRACES_EXPORTER", "none")] {
            assert_eq!(read(&[&general[..], &[off]].concat()).0.endpoint, None, "{off:?}");
        }
    }

    #[test]
    fn the_name_of_the_service_counts_before_that_among_the_attributes() {
        let attributes = ("OTEL_RESOURCE_ATTRIBUTES", "service.name=a,region=eu%2Dwest");
        let named = |pairs: &[(&'static str, &str)]| read(pairs).0.attributes;
        let pair = |name: &str, value: &str| (name.to_owned(), value.to_owned());
        assert_eq!(named(&[attributes]), [pair("service.name", "a"), pair("region", "eu-west")]);
        assert_eq!(
            named(&[attributes, ("OTEL_SERVICE_NAME", "b")]),
            [pair("region", "eu-west"), pair("service.name", "b")]
        );
    }

    #[test]
    fn variables_of_traces_that_are_not_read_are_named_and_no_others() {
        let environment = [
            ("OTEL_BSP_MAX_QUEUE_SIZE", "1"),
            ("OTEL_EXPORTER_OTLP_PROTOCOL", "grpc"),
            ("OTEL_EXPORTER_OTLP_TRACES_PROTOCOL", "http/json"),
            ("OTEL_EXPORTER_OTLP_METRICS_ENDPOINT", "http://m"),
            ("OTEL_EXPORTER_OTLP_ENDPOINT", "http://c"),
            ("OTEL_PROPAGATORS", "tracecontext,baggage"),
            ("OTEL_PYTHON_LOG_LEVEL", "debug"),
            ("OTEL_SPAN_EVENT_COUNT_LIMIT", ""),
            ("PATH", "/bin"),
        ];
        let warning = unsupported(environment.iter().map(|(name, value)| (name.to_string(), value.to_string())));
        let names: Vec<_> = warning.iter().filter_map(|warning| warning.split(' ').next()).collect();
        assert_eq!(names, ["OTEL_BSP_MAX_QUEUE_SIZE", "OTEL_EXPORTER_OTLP_PROTOCOL"]);
    }
}
