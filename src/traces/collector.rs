//! The HTTP client through which spans reach the collector.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use anyhow::{Chain, Context as _};
use opentelemetry_http::{Bytes, HttpClient, HttpError, Request, Response};
use reqwest::{blocking::Client, header::CONTENT_TYPE};

use crate::settings::TraceSettings;

/// The client of an OTLP collector. It logs when exports begin to fail, with the cause, and when they succeed again.
#[derive(Debug)]
pub(super) struct Collector {
    client: Client,
    is_failing: AtomicBool,
}

impl Collector {
    pub(super) fn new(url: &str, settings: &TraceSettings) -> anyhow::Result<Self> {
        // This fails harmlessly if the provider is already installed.
        let _ = ringhold_rpc::tls::crypto_provider().install_default();
        let mut headers = settings.headers.clone();
        headers.insert(CONTENT_TYPE, "application/json".try_into()?);
        let mut client = Client::builder().no_proxy().default_headers(headers).timeout(settings.timeout);
        if url.starts_with("http://") {
            // Without TLS, do not load the system's CAs, because a container may have none.
            client = client.tls_certs_only([]);
        }
        let client = client.build().context("the HTTP client for the trace collector cannot be created")?;
        Ok(Self { client, is_failing: AtomicBool::new(false) })
    }
}

#[async_trait::async_trait]
impl HttpClient for Collector {
    async fn send_bytes(&self, mut request: Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
        // The exporter adds the headers of the process's environment, which the settings may have overridden.
        request.headers_mut().clear();
        let sent = self.client.send_bytes(request).await;
        let failure = match &sent {
            Ok(response) if response.status().is_success() => None,
            Ok(response) => Some(format!("it responded with HTTP {}", response.status())),
            Err(error) => Some(Chain::new(&**error).map(ToString::to_string).collect::<Vec<_>>().join(": ")),
        };
        match (self.is_failing.swap(failure.is_some(), Relaxed), failure) {
            (false, Some(cause)) => tracing::warn!("the trace collector does not accept spans: {cause}"),
            (true, None) => tracing::info!("the trace collector accepts spans again"),
            _ => {}
        }
        sent
    }
}
