//! The `health` command, which probes a node or router, so that a container image needs no other program for its health
//! check.

use std::time::Duration;

use anyhow::anyhow;
use serde_json::Value;

use crate::{
    cli::{Global, HealthArgs, Output},
    client::{
        Unverified, handshake_failure, has_health_checks, has_request_id, health_client, local_settings, root_cause,
        without_password,
    },
    failure::Failure,
    figures::is_for_people,
    output::{describe, print_line},
    settings::{cluster_secret, is_health_tls},
    terminal::print_note,
};

/// The default health address of a node on this machine.
const NODE: &str = "127.0.0.1:7480";
/// The readiness probe of nodes and routers, with the list of their checks.
const READINESS: &str = "/readyz?verbose";

/// Probes the URLs in order, and reports the first one that accepts a connection. An HTTP error status becomes
/// [`Failure::Negative`].
pub(super) async fn health(arguments: &HealthArgs, global: &Global) -> Result<(), Failure> {
    let given = local_settings(global);
    // Only the CA of a cluster secret is known without `--ca-file`.
    let is_tls = is_health_tls(&given) && (global.ca_file.is_some() || matches!(cluster_secret(&given), Ok(Some(_))));
    let usual = [format!("{}://{NODE}", if is_tls { "https" } else { "http" }), global.url.clone()];
    let places = if arguments.places.is_empty() { &usual[..] } else { &arguments.places };
    let path = if arguments.live { "/livez" } else { READINESS };
    let http = health_client(global, &given, places.iter().any(|place| place.starts_with("https:")))?;
    let timeout = Duration::from_secs(global.timeout);
    for place in places {
        let get = |path| http.get(format!("{place}{path}")).timeout(timeout).send();
        let response = match get(path).await.map_err(|error| (handshake_failure(&error), error)) {
            Err((Some(cause), _)) => {
                return Err(anyhow!("the TLS connection to {} failed: {cause}", without_password(place)).into());
            }
            Err((None, error)) if error.is_connect() => continue,
            Err((None, error)) => return Err(silent(place, &error)),
            Ok(response) => response,
        };
        if *place != places[0] {
            print_note(&format!(
                "note: nothing listens at {}; this is the health of {}",
                without_password(&places[0]),
                without_password(place)
            ));
        }
        let has_id = has_request_id(response.headers());
        let response = Unverified::read(response, timeout).await;
        let (is_good, text) = (response.status.is_success(), response.body());
        let is_ringhold = match arguments.live {
            false => has_health_checks(text),
            true if has_id && is_router_liveness(text) => true,
            // Many servers respond to a liveness probe as a node does, so its checks must confirm it, whether they pass or not.
            true if text == "ok\n" || is_router_liveness(text) => match get(READINESS).await {
                Ok(readiness) => has_health_checks(Unverified::read(readiness, timeout).await.body()),
                Err(error) => return Err(silent(place, &error)),
            },
            true => false,
        };
        if !is_ringhold {
            return Err(response.failure().about(without_password(place)));
        }
        let fields = serde_json::from_str(text).ok().filter(|_| global.output == Output::Table && is_for_people());
        let text = fields.as_ref().map_or_else(|| text.to_owned(), describe);
        return if is_good { print_line(text.trim_end()) } else { Err(Failure::Negative(text.trim_end().to_owned())) };
    }
    let places: Vec<_> = places.iter().map(|place| without_password(place)).collect();
    Err(Failure::Failed(anyhow!("nothing listens at {}", places.join(" or "))))
}

fn silent(place: &str, error: &reqwest::Error) -> Failure {
    Failure::failed(format!("{} does not respond: {}", without_password(place), root_cause(error)))
}

fn is_router_liveness(body: &str) -> bool {
    let body: Value = serde_json::from_str(body).unwrap_or_default();
    body["status"] == "healthy" && body["timestamp"].is_string() && body["version"].is_string()
}
