//! The state of a cluster as a router reports it.

use serde_json::Value;

use super::{client::Api, wait};

/// Returns the body of `GET /api/cluster`, or `None` if the request fails.
pub async fn cluster(api: &Api) -> Option<Value> {
    let response = api.try_send(api.request(reqwest::Method::GET, "/api/cluster")).await.ok()?;
    (response.status == 200).then(|| response.json())
}

/// Waits until every range has its replicas and its primary where the plan wants them. Statistics are exact only then,
/// because nodes do not apply a handover at the same instant.
pub async fn wait_settled(api: &Api) {
    wait::until("everything to be where it should be", async || is_settled(&cluster(api).await?).then_some(())).await;
}

/// Waits until the router behind `api` reports that every node responds and every range is served.
pub async fn wait_healthy(api: &Api) {
    wait::until("a healthy cluster", async || {
        let ready = api.try_send(api.request(reqwest::Method::GET, "/readyz")).await.ok()?;
        let health = api.try_send(api.request(reqwest::Method::GET, "/health")).await.ok()?;
        (ready.status == 200 && health.json()["status"] == "healthy").then_some(())
    })
    .await;
}

/// Returns whether a response of `GET /api/cluster` shows that every range is served and has all of its replicas.
pub fn is_full(cluster: &Value) -> bool {
    let ranges = &cluster["ranges"];
    ranges["full"] == ranges["total"] && ranges["serving"] == ranges["total"] && ranges["taking_over"] == 0
}

/// Returns whether a response of `GET /api/cluster` shows that every range is fully replicated and placed as planned.
pub fn is_settled(cluster: &Value) -> bool {
    cluster["plan"]["is_current"] == true && cluster["plan"]["is_reached"] == true && is_full(cluster)
}
