//! The endpoints that read, empty and configure the slow log of all routers.

use std::sync::Arc;

use http::Method;
use ringhold_rest_core::{
    context::{origin::admitted_caller, state::ApiState},
    definition::{Endpoint, EndpointBuilder, Input, Nothing, Success},
    error::ApiError,
    openapi::{example::NOW_MS, schema},
    respond::splice::time,
};
use ringhold_router_core::{
    cache::Permission,
    usage::{SLOW_ENTRIES_MAX, SlowEntry, SlowLogPatch, SlowLogSettings},
};
use serde::{Deserialize, Serialize};
use serde_json::json;
use utoipa::ToSchema;

use super::{EXAMPLE_CALLER, gaps, present};

pub(super) fn definitions() -> [Endpoint; 3] {
    let (path, tag, permission) = ("/api/slowlog", "diagnostics", Permission::Known);
    let about = "The slow and the large requests of both protocols and all routers, newest first. An administrator reads, empties and \
        configures the log of all callers, and any other caller the log of its own requests.";
    let changed = || Success(Changed { settings: SlowLogSettings::default().into(), warnings: Vec::new() });
    let configures = "Changes the routers that are running. A router that starts later uses CACHE_SLOW_LOG_MS and CACHE_SLOW_LOG_BYTES.";
    [
        EndpointBuilder::new(Method::GET, path, permission, read)
            .about("slowLog", tag, "Read the slow log", about)
            .query("limit", schema::rows(SLOW_ENTRIES_MAX as u32, 128), "The maximum number of entries.")
            .query("namespace", schema::namespace(), "Lists only the requests in this namespace.")
            .responds("The entries.", example(), &[422, 500]),
        EndpointBuilder::new(Method::DELETE, path, permission, reset)
            .about("resetSlowLog", tag, "Empty the slow log", "")
            .responds("The log is empty.", changed(), &[422, 500]),
        EndpointBuilder::new(Method::PATCH, path, permission, configure)
            .about("configureSlowLog", tag, "Configure the slow log", configures)
            .required_body(json!({"slower_than_us": 5_000}))
            .at_least_one("At least one setting must be given.", &[])
            .responds("The settings that are now in force.", changed(), &[400, 408, 413, 415, 422, 500]),
    ]
}

#[derive(Deserialize)]
struct Page {
    limit: usize,
    namespace: Option<String>,
}

/// The settings to change.
#[derive(Deserialize, ToSchema)]
#[schema(as = SlowLogPatch)]
struct Patch {
    /// The duration in microseconds from which a request is logged.
    #[schema(maximum = 3_600_000_000_u64)]
    slower_than_us: Option<u64>,
    /// The size of a request or a response in bytes from which it is logged; 0 means that the size does not matter.
    #[schema(maximum = 9_007_199_254_740_991_u64)]
    larger_than: Option<u64>,
    /// The number of entries to keep. The log of a caller that is not an administrator keeps at most 128.
    #[schema(maximum = 1_024_u64)]
    max_entries: Option<u64>,
}

/// The settings of the caller's log.
#[derive(Serialize, ToSchema)]
#[schema(as = SlowLogSettings)]
struct Settings {
    /// The duration in microseconds from which a request is logged. Null if a Redis client has turned the log off.
    #[schema(required)]
    slower_than_us: Option<u64>,
    /// The size of a request or a response in bytes from which it is logged; 0 means that the size does not matter.
    larger_than: u64,
    max_entries: u64,
}

#[derive(Serialize, ToSchema)]
#[schema(as = SlowLogResponse)]
struct Log {
    settings: Settings,
    #[schema(inline)]
    entries: Vec<Entry>,
    #[schema(schema_with = gaps)]
    warnings: Vec<String>,
}

#[derive(Serialize, ToSchema)]
#[schema(as = SlowLogChangeResponse)]
struct Changed {
    settings: Settings,
    #[schema(schema_with = gaps)]
    warnings: Vec<String>,
}

#[derive(Serialize, ToSchema)]
struct Entry {
    /// The time at which the request finished.
    #[schema(format = DateTime)]
    at: String,
    /// The time from the start of the request to its response, in microseconds. Pipelined commands start together.
    /// A wait for another client's lease does not count.
    duration_us: u64,
    /// The caller, as the audit log names it. Null if the request was refused before its caller was known.
    #[schema(required)]
    caller: Option<String>,
    /// The client's IP address and port. The port is 0 if a trusted proxy has stated the address without one.
    address: String,
    /// The name that the client has set with `CLIENT SETNAME`.
    #[schema(required)]
    client_name: Option<String>,
    #[schema(required)]
    namespace: Option<String>,
    /// The Redis command, or the method and route.
    command: String,
    /// The first key that the request used, cut off after 256 bytes.
    #[schema(required)]
    key: Option<String>,
    /// The SHA-1 of the script.
    #[schema(required)]
    script: Option<String>,
    request_bytes: u64,
    /// The size of the response, or 0 if it was streamed.
    response_bytes: u64,
    /// The name of the router that served the request.
    router: String,
}

impl From<SlowLogSettings> for Settings {
    fn from(SlowLogSettings { slower_than_us, larger_than, entries_max }: SlowLogSettings) -> Self {
        Self { slower_than_us: slower_than_us.try_into().ok(), larger_than, max_entries: entries_max }
    }
}

impl From<(String, SlowEntry)> for Entry {
    fn from((router, entry): (String, SlowEntry)) -> Self {
        Self {
            at: time(entry.at_us / 1_000),
            duration_us: entry.duration_us,
            caller: present(entry.caller),
            address: entry.address.to_string(),
            client_name: present(entry.client_name),
            namespace: present(entry.namespace),
            command: entry.command,
            key: entry.key,
            script: entry.script,
            request_bytes: entry.received,
            response_bytes: entry.sent,
            router,
        }
    }
}

fn example() -> Success<Log> {
    let entry = SlowEntry {
        at_us: NOW_MS * 1_000,
        caller: EXAMPLE_CALLER.into(),
        address: ([10, 0, 3, 7], 51_234).into(),
        client_name: String::new(),
        namespace: "default".into(),
        command: "set".into(),
        key: Some("report:2026".into()),
        script: None,
        received: 900_000,
        sent: 5,
        duration_us: 12_400,
    };
    let entries = vec![("router-1:8000".into(), entry).into()];
    Success(Log { settings: SlowLogSettings::default().into(), entries, warnings: Vec::new() })
}

async fn read(api: Arc<ApiState>, input: Input<Nothing, Page>) -> Result<Success<Log>, ApiError> {
    let caller = admitted_caller(&input.head.extensions)?;
    let log = api.routers().slow_log(caller, input.deadline).await;
    let Page { limit, namespace } = &input.query;
    let is_wanted = |(_, entry): &(String, SlowEntry)| namespace.as_ref().is_none_or(|name| *name == entry.namespace);
    let entries = log.value.into_iter().filter(is_wanted).take(*limit).map(Entry::from).collect();
    Ok(Success(Log { settings: api.routers().slow_log_settings(caller).into(), entries, warnings: log.gaps }))
}

async fn reset(api: Arc<ApiState>, input: Input) -> Result<Success<Changed>, ApiError> {
    let caller = admitted_caller(&input.head.extensions)?;
    let warnings = api.routers().reset_slow_log(caller, input.deadline).await.gaps;
    Ok(Success(Changed { settings: api.routers().slow_log_settings(caller).into(), warnings }))
}

async fn configure(api: Arc<ApiState>, input: Input<Patch>) -> Result<Success<Changed>, ApiError> {
    let (caller, Patch { slower_than_us, larger_than, max_entries }) =
        (admitted_caller(&input.head.extensions)?, &input.body);
    let slower_than_us = slower_than_us.map(|micros| micros as i64);
    let patch = SlowLogPatch { slower_than_us, larger_than: *larger_than, entries_max: *max_entries };
    if patch == SlowLogPatch::default() {
        return Err(input.invalid_body("Give at least one setting to change"));
    }
    let warnings = api.routers().configure_slow_log(caller, patch, input.deadline).await.gaps;
    Ok(Success(Changed { settings: api.routers().slow_log_settings(caller).into(), warnings }))
}
