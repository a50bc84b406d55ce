//! Finds out whether a router imports the TTLs of hash fields. One of an older release ignores `field_ttls_ms`, and would
//! store such fields for ever.

use reqwest::{Method, header::CONTENT_TYPE};
use serde_json::Value;

use crate::{
    client::{NDJSON, Path, Retrying},
    failure::Failure,
};

/// The reason for not sending a hash to a router for which [`are_imported`] returns false.
pub(crate) const NOT_IMPORTED: &str = "the router cannot import TTLs on hash fields; upgrade it";

/// An item that is valid only for a router that ignores `field_ttls_ms`.
const PROBE: &str = "{\"key\":\"k\",\"value\":1,\"field_ttls_ms\":0}\n";

/// Returns whether the router knows `field_ttls_ms`. It stores nothing.
pub(crate) async fn are_imported(api: &Retrying, namespace: &str) -> Result<bool, Failure> {
    let (path, mut retries) = (Path::new("/api/cache/import/preview"), api.retries());
    loop {
        let request = api.request(Method::POST, namespace, &path).header(CONTENT_TYPE, NDJSON);
        match api.attempt(request.body(PROBE)).await {
            Ok(response) => {
                let preview: Value = serde_json::from_str(response.text()).unwrap_or_default();
                return Ok(preview["outcome"]["errors"].to_string().contains("field_ttls_ms"));
            }
            Err(attempt_error) => retries.pause(attempt_error).await?,
        }
    }
}
