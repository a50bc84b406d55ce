//! The `health` command, which probes a node or router, so that a container image needs no other program for its health
//! check.

use std::time::Duration;

use anyhow::anyhow;

use crate::{
    cli::{Global, HealthArgs, Output},
    client::{handshake_failure, health_client, local_settings, root_cause, without_password},
    failure::Failure,
    figures::is_for_people,
    output::{describe, print_line},
    settings::{cluster_secret, is_health_tls},
    terminal::print_note,
};

/// The default health address of a node on this machine.
const NODE: &str = "127.0.0.1:7480";

/// Probes the URLs in order, and reports the first one that accepts a connection. An HTTP error status becomes
/// [`Failure::Negative`].
pub(super) async fn health(arguments: &HealthArgs, global: &Global) -> Result<(), Failure> {
    let given = local_settings(global);
    // Only the CA of a cluster secret is known without `--ca-file`.
    let is_tls = is_health_tls(&given) && (global.ca_file.is_some() || matches!(cluster_secret(&given), Ok(Some(_))));
    let usual = [format!("{}://{NODE}", if is_tls { "https" } else { "http" }), global.url.clone()];
    let places = if arguments.places.is_empty() { &usual[..] } else { &arguments.places };
    let path = if arguments.live { "/livez" } else { "/readyz?verbose" };
    let http = health_client(global, &given, places.iter().any(|place| place.starts_with("https:")))?;
    for place in places {
        let request = http.get(format!("{place}{path}")).timeout(Duration::from_secs(global.timeout));
        let response = match request.send().await.map_err(|error| (handshake_failure(&error), error)) {
            Err((Some(cause), _)) => {
                return Err(anyhow!("the TLS connection to {} failed: {cause}", without_password(place)).into());
            }
            Err((None, error)) if error.is_connect() => continue,
            Err((None, error)) => {
                return Err(anyhow!("{} does not respond: {}", without_password(place), root_cause(&error)).into());
            }
            Ok(response) => response,
        };
        if *place != places[0] {
            print_note(&format!(
                "note: nothing listens at {}; this is the health of {}",
                without_password(&places[0]),
                without_password(place)
            ));
        }
        let is_good = response.status().is_success();
        let text = response.text().await.unwrap_or_default();
        let fields = serde_json::from_str(&text).ok().filter(|_| global.output == Output::Table && is_for_people());
        let text = fields.as_ref().map(describe).unwrap_or_else(|| text.clone());
        return if is_good { print_line(text.trim_end()) } else { Err(Failure::Negative(text.trim_end().to_owned())) };
    }
    let places: Vec<_> = places.iter().map(|place| without_password(place)).collect();
    Err(Failure::Failed(anyhow!("nothing listens at {}", places.join(" or "))))
}
