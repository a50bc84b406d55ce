//! The endpoints that list the routers, and list and close their client connections.

use std::sync::Arc;

use http::Method;
use ringhold_model::wire::RouterIdentity;
use ringhold_rest_core::{
    context::state::ApiState,
    definition::{Endpoint, EndpointBuilder, Input, Nothing, Success},
    error::ApiError,
    openapi::schema,
};
use ringhold_router_core::{
    cache::{ADMIN, Permission, Reach, Scope},
    routers::RouterReport,
    usage::{self, ClientFilter, ClientProtocol, ClientReport},
};
use serde::{Deserialize, Serialize};
use serde_json::json;
use utoipa::{ToSchema, openapi::schema::ObjectBuilder};

use super::{EXAMPLE_CALLER, gaps, present};

const BY_CALLER: &str = "The caller's name in the audit log, or the id or name of an API key.";
const BY_ADDRESS: &str = "An IP address, with or without a port.";

pub(super) fn definitions() -> [Endpoint; 3] {
    let tag = "diagnostics";
    let running = "The routers that are running.";
    let closes = "Closes the connections that meet all given conditions, on all routers, except the one of this request. The effect is \
        that of a network failure: clients reconnect, unless their credential is revoked.";
    [
        EndpointBuilder::new(Method::GET, "/api/routers", Permission::Granted(Scope::Read, Reach::Cluster), routers)
            .about("listRouters", tag, "List the routers", running)
            .responds("The routers.", example_routers(), &[500]),
        EndpointBuilder::new(Method::GET, "/api/clients", ADMIN, list)
            .about(
                "listClients",
                tag,
                "List client connections",
                "The connections of all routers. Those with the most traffic come first.",
            )
            .query("caller", schema::text(""), BY_CALLER)
            .query("address", schema::text(""), BY_ADDRESS)
            .query("limit", schema::rows(100_000, 100), "The maximum number of connections to list.")
            .responds("The connections.", example_clients(), &[422, 500]),
        EndpointBuilder::new(Method::POST, "/api/clients/close", ADMIN, close)
            .about("closeClients", tag, "Close client connections", closes)
            .required_body(json!({"caller": "nightly-job"}))
            .at_least_one("At least one condition must be given.", &[])
            .responds(
                "The number of closed connections.",
                Success(Closed { closed: 4, warnings: Vec::new() }),
                &[400, 408, 413, 415, 422, 500],
            ),
    ]
}

#[derive(Serialize, ToSchema)]
#[schema(as = RoutersResponse)]
struct RouterList {
    #[schema(inline)]
    routers: Vec<Router>,
    #[schema(schema_with = gaps)]
    warnings: Vec<String>,
}

/// A router. Its figures are null if it did not respond.
#[derive(Serialize, ToSchema)]
struct Router {
    /// The router's host name and REST port.
    name: String,
    /// `serving`, `stopping`, or `silent` if it did not respond.
    state: &'static str,
    version: String,
    #[schema(required)]
    zone: Option<String>,
    #[schema(required)]
    uptime_seconds: Option<u64>,
    #[schema(required)]
    rest_connections: Option<u64>,
    #[schema(required)]
    redis_connections: Option<u64>,
}

#[derive(Deserialize)]
struct Selection {
    caller: Option<String>,
    address: Option<String>,
    limit: u64,
}

#[derive(Serialize, ToSchema)]
#[schema(as = ClientsResponse)]
struct ClientList {
    /// The number of selected connections, including those beyond `limit`.
    total_clients: u64,
    #[schema(inline)]
    clients: Vec<Client>,
    #[schema(schema_with = gaps)]
    warnings: Vec<String>,
}

#[derive(Serialize, ToSchema)]
struct Client {
    /// The connection's id, as `CLIENT ID` returns it.
    id: u64,
    /// The name of the connection's router.
    router: String,
    #[schema(schema_with = protocol)]
    protocol: &'static str,
    /// The client's IP address and port. The port is 0 if a trusted proxy has stated the address without one.
    address: String,
    /// The caller of the last request, as the audit log names it.
    #[schema(required)]
    caller: Option<String>,
    /// The namespace of the last request.
    #[schema(required)]
    namespace: Option<String>,
    /// The name that the client has set with `CLIENT SETNAME`.
    #[schema(required)]
    name: Option<String>,
    #[schema(required)]
    last_command: Option<String>,
    age_seconds: u64,
    idle_seconds: u64,
    requests: u64,
    received_bytes: u64,
    sent_bytes: u64,
}

fn protocol() -> ObjectBuilder {
    schema::word("", ["rest", "redis"])
}

/// Selects the connections to close.
#[derive(Deserialize, ToSchema)]
#[schema(as = CloseClientsRequest)]
struct Close {
    /// The id of a connection.
    #[schema(maximum = 9_007_199_254_740_991_u64)]
    id: Option<u64>,
    /// The caller's name in the audit log, or the id or name of an API key.
    #[schema(max_length = 512)]
    caller: Option<String>,
    /// An IP address, with or without a port.
    #[schema(max_length = 64)]
    address: Option<String>,
}

#[derive(Serialize, ToSchema)]
#[schema(as = CloseClientsResponse)]
struct Closed {
    closed: u64,
    #[schema(schema_with = gaps)]
    warnings: Vec<String>,
}

impl From<(RouterIdentity, Option<RouterReport>)> for Router {
    fn from((identity, report): (RouterIdentity, Option<RouterReport>)) -> Self {
        let report = report.as_ref();
        Self {
            name: identity.name,
            state: report.map_or("silent", |report| if report.is_stopping { "stopping" } else { "serving" }),
            version: identity.release,
            zone: present(identity.zone),
            uptime_seconds: report.map(|report| report.uptime_seconds),
            rest_connections: report.map(|report| report.rest_connections),
            redis_connections: report.map(|report| report.redis_connections),
        }
    }
}

impl From<(String, ClientReport)> for Client {
    fn from((router, client): (String, ClientReport)) -> Self {
        Self {
            id: client.id,
            router,
            protocol: if client.protocol == ClientProtocol::Rest { "rest" } else { "redis" },
            address: client.address.to_string(),
            caller: present(client.caller),
            namespace: present(client.namespace),
            name: present(client.name),
            last_command: present(client.last_command),
            age_seconds: client.age_seconds,
            idle_seconds: client.idle_seconds,
            requests: client.requests,
            received_bytes: client.received,
            sent_bytes: client.sent,
        }
    }
}

fn example_routers() -> Success<RouterList> {
    let identity = RouterIdentity { id: 1, name: "router-1:8000".into(), release: "0.3.0".into(), zone: "eu-1".into() };
    let report =
        RouterReport { uptime_seconds: 86_400, rest_connections: 12, redis_connections: 340, is_stopping: false };
    Success(RouterList { routers: vec![(identity, Some(report)).into()], warnings: Vec::new() })
}

fn example_clients() -> Success<ClientList> {
    let client = Client {
        id: 482_113_907,
        router: "router-1:8000".into(),
        protocol: "redis",
        address: "10.0.3.7:51234".into(),
        caller: Some(EXAMPLE_CALLER.into()),
        namespace: Some("default".into()),
        name: None,
        last_command: Some("set".into()),
        age_seconds: 610,
        idle_seconds: 0,
        requests: 72_000,
        received_bytes: 540_000_000,
        sent_bytes: 360_000,
    };
    Success(ClientList { total_clients: 1, clients: vec![client], warnings: Vec::new() })
}

async fn routers(api: Arc<ApiState>, input: Input) -> Result<Success<RouterList>, ApiError> {
    let all = api.routers().list(input.deadline).await;
    Ok(Success(RouterList { routers: all.value.into_iter().map(Router::from).collect(), warnings: all.gaps }))
}

async fn list(api: Arc<ApiState>, input: Input<Nothing, Selection>) -> Result<Success<ClientList>, ApiError> {
    let Selection { caller, address, limit } = input.query;
    let all =
        api.routers().clients(ClientFilter { caller, address, ..ClientFilter::default() }, limit, input.deadline).await;
    let (total_clients, clients) = all.value;
    Ok(Success(ClientList {
        total_clients,
        clients: clients.into_iter().map(Client::from).collect(),
        warnings: all.gaps,
    }))
}

async fn close(api: Arc<ApiState>, input: Input<Close>) -> Result<Success<Closed>, ApiError> {
    let Close { id, caller, address } = &input.body;
    let filter = ClientFilter {
        ids: id.iter().copied().collect(),
        caller: caller.clone(),
        address: address.clone(),
        ..ClientFilter::default()
    };
    if filter == ClientFilter::default() {
        return Err(input.invalid_body("Give an id, a caller or an address"));
    }
    let closed = api.routers().disconnect(ClientFilter { except: usage::client_id(), ..filter }, input.deadline).await;
    Ok(Success(Closed { closed: closed.value, warnings: closed.gaps }))
}
