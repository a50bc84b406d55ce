//! The endpoint that sets a namespace's `notify-keyspace-events`. `ringhold restore` needs it, because it has no Redis
//! connection.

use std::sync::Arc;

use http::Method;
use ringhold_model::{cluster::Command, events::NotifyFlags};
use ringhold_rest_core::{
    context::state::{ApiState, coverage_counts},
    definition::{Covered, Endpoint, EndpointBuilder, Input},
    error::{ApiError, CallKind},
    openapi::{example::COVERAGE, schema},
    parse::{self, shape::NOTIFY_FLAGS},
};
use ringhold_router_core::cache::ADMIN;
use serde::{Deserialize, Serialize};
use serde_json::json;
use utoipa::{ToSchema, openapi::schema::ObjectBuilder};

pub(super) fn definitions() -> [Endpoint; 1] {
    let about = "Does what `CONFIG SET notify-keyspace-events` does on the Redis port, and creates the namespace if necessary. The event \
                 stream of the REST API does not depend on it.";
    let example = Covered(NotificationsSet { namespace: "team-a".into(), flags: "gxE".into() }, COVERAGE);
    let endpoint = EndpointBuilder::new(Method::PUT, "/api/namespaces/{namespace}/notifications", ADMIN, set)
        .about("setNotifications", "cluster", "Set the keyspace notifications of a namespace", about)
        .path("namespace", schema::namespace(), "The name of the namespace.")
        .required_body(json!({"flags": "Egx"}))
        .responds("The flags are in force.", example, &[400, 408, 4093, 413, 415, 422, 500, 503, 504]);
    [endpoint]
}

#[derive(Deserialize, ToSchema)]
#[schema(as = NotificationsRequest)]
struct Notifications {
    #[schema(schema_with = flags)]
    flags: String,
}

fn flags() -> ObjectBuilder {
    schema::text("The flags of Redis' `notify-keyspace-events`. An empty string turns notifications off.")
        .pattern(Some(NOTIFY_FLAGS))
}

#[derive(Serialize, ToSchema)]
#[schema(as = NotificationsResponse)]
struct NotificationsSet {
    namespace: String,
    /// The flags that are now in force, in the order in which `CONFIG GET` shows them.
    flags: String,
}

async fn set(api: Arc<ApiState>, input: Input<Notifications>) -> Result<Covered<NotificationsSet>, ApiError> {
    let name = parse::namespace::from_path(input.path_parameter())?;
    let flags = input.body.flags.parse::<NotifyFlags>().map_err(|fault| input.invalid_body(&fault.to_string()))?;
    let namespace = api.to_api_error(api.cache.present_namespace(&name, input.deadline).await, CallKind::Write)?;
    let command = input.audited(Command::SetNotifications { namespace, flags });
    let (_, coverage) = api.to_api_error(api.cache.change(command, input.deadline).await, CallKind::Write)?;
    Ok(Covered(NotificationsSet { namespace: name.to_string(), flags: flags.to_string() }, coverage_counts(&coverage)))
}
