//! Retries API calls across failovers and rate limits, for commands that make many calls. Only idempotent calls may be
//! made this way.

use std::{cell::Cell, time::Duration};

use reqwest::{Method, RequestBuilder, Response, StatusCode};
use serde_json::Value;
use tokio::time::{Instant, sleep};

use super::{ApiResponse, Client, JSON, Path, SendError, explain};
use crate::failure::Failure;

/// The pause before retrying after a transient failure.
const PAUSE: Duration = Duration::from_millis(500);
/// The minimum number of attempts per call, even if they take longer than the timeout.
const ATTEMPTS_MIN: u32 = 3;
/// The longest `Retry-After` that is obeyed. A rate limit's window lasts only a minute.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(61);
/// The longest time that one call keeps retrying while it is rate-limited, as when other clients use up the same limit.
const RATE_LIMIT_WAIT_MAX: Duration = Duration::from_secs(600);

/// A REST client that retries a failed call until the client's timeout has passed.
#[derive(Debug)]
pub(crate) struct Retrying {
    pub(crate) client: Client,
    /// Whether the router has ever responded. Until it has, a connection failure is not retried, because the URL is
    /// probably wrong.
    was_reached: Cell<bool>,
    /// How long to wait for a cluster that is starting or being upgraded, if at all.
    wait: Option<Duration>,
}

/// Why an attempt failed.
#[derive(Debug)]
pub(crate) enum AttemptError {
    /// A retry would fail again.
    Permanent(Failure),
    /// The cluster or the connection may recover.
    Transient(Failure),
    /// The call was rate-limited, and may be retried after this pause.
    RateLimited(Failure, Duration),
    /// The backend that the call names is not configured.
    Unconfigured(Failure),
}

/// The retry state of one call.
#[derive(Debug)]
pub(crate) struct Retries {
    retry_for: Duration,
    first_failure: Option<Instant>,
    failures: u32,
    rate_limited: Duration,
}

impl Retrying {
    pub(crate) const fn new(client: Client) -> Self {
        Self { client, was_reached: Cell::new(false), wait: None }
    }

    /// Returns a client that also retries, for this many seconds, while the router is not up yet, lacks the route (404), or
    /// refuses because some nodes are not upgraded yet (409).
    pub(crate) const fn waiting(client: Client, seconds: u64) -> Self {
        Self { client, was_reached: Cell::new(true), wait: Some(Duration::from_secs(seconds)) }
    }

    pub(crate) fn retries(&self) -> Retries {
        Retries {
            retry_for: self.wait.unwrap_or(self.client.timeout),
            first_failure: None,
            failures: 0,
            rate_limited: Duration::ZERO,
        }
    }

    /// Builds a request for `namespace`, overriding the one from the command line.
    pub(crate) fn request(&self, method: Method, namespace: &str, path: &Path) -> RequestBuilder {
        self.client.in_namespace(namespace).request(method, path)
    }

    /// Makes a call with an optional JSON body, with retries.
    pub(crate) async fn call(
        &self,
        method: Method,
        namespace: &str,
        path: &Path,
        body: Option<&Value>,
    ) -> Result<ApiResponse, Failure> {
        let mut retries = self.retries();
        loop {
            let request = self.request(method.clone(), namespace, path);
            match self.attempt(body.into_iter().fold(request, RequestBuilder::json)).await {
                Ok(response) => return Ok(response),
                Err(attempt_error) => retries.pause(attempt_error).await?,
            }
        }
    }

    /// Sends a request once and reads the whole response.
    pub(crate) async fn attempt(&self, request: RequestBuilder) -> Result<ApiResponse, AttemptError> {
        let response = self.open(request.timeout(self.client.timeout), JSON).await?;
        let text = response.text().await.map_err(|error| AttemptError::Transient(self.client.explain(&error)))?;
        ApiResponse::new(text).map_err(AttemptError::Permanent)
    }

    /// Sends a request once and returns the response, which has this media type, for streaming.
    pub(crate) async fn open(&self, request: RequestBuilder, media_type: &str) -> Result<Response, AttemptError> {
        let send = async { Ok(self.client.open(request, &[media_type]).await) };
        let rejection = match self.client.with_stall_timeout(|| 0, send).await {
            Err(failure) | Ok(Err(SendError::Transport(failure))) => {
                return Err(match self.was_reached.get() {
                    true => AttemptError::Transient(failure),
                    false => AttemptError::Permanent(failure),
                });
            }
            Ok(Ok(response)) => {
                self.was_reached.set(true);
                return Ok(response);
            }
            Ok(Err(SendError::Rejected(rejection))) => rejection,
        };
        self.was_reached.set(true);
        let failure = rejection.failure();
        Err(match rejection.status {
            StatusCode::TOO_MANY_REQUESTS => AttemptError::RateLimited(
                failure,
                Duration::from_secs(rejection.retry_after_s.unwrap_or(1)).clamp(PAUSE, RETRY_AFTER_MAX),
            ),
            StatusCode::BAD_GATEWAY | StatusCode::SERVICE_UNAVAILABLE | StatusCode::GATEWAY_TIMEOUT => {
                AttemptError::Transient(failure)
            }
            StatusCode::NOT_FOUND | StatusCode::CONFLICT if self.wait.is_some() => AttemptError::Transient(failure),
            _ if explain::is_unconfigured(rejection.body()) => AttemptError::Unconfigured(failure),
            _ => AttemptError::Permanent(failure),
        })
    }
}

impl Retries {
    /// Waits until the next attempt is due, or returns the error if the call must not be retried again.
    pub(crate) async fn pause(&mut self, attempt_error: AttemptError) -> Result<(), Failure> {
        let pause = match attempt_error {
            AttemptError::Permanent(failure) | AttemptError::Unconfigured(failure) => return Err(failure),
            AttemptError::Transient(failure) => {
                self.failures += 1;
                let failing_for = self.first_failure.get_or_insert_with(Instant::now).elapsed();
                if self.failures >= ATTEMPTS_MIN && failing_for >= self.retry_for {
                    return Err(failure);
                }
                PAUSE
            }
            AttemptError::RateLimited(failure, pause) => {
                self.rate_limited += pause;
                if self.rate_limited > RATE_LIMIT_WAIT_MAX {
                    return Err(failure);
                }
                pause
            }
        };
        sleep(pause).await;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn gives_up_after(attempt_error: impl Fn(Failure) -> AttemptError) -> Duration {
        let retry_for = Duration::from_secs(30);
        let mut retries = Retries { retry_for, first_failure: None, failures: 0, rate_limited: Duration::ZERO };
        let start = Instant::now();
        while retries.pause(attempt_error(Failure::failed("no"))).await.is_ok() {}
        start.elapsed()
    }

    #[tokio::test(start_paused = true)]
    async fn every_kind_of_retry_ends() {
        assert_eq!(gives_up_after(AttemptError::Permanent).await, Duration::ZERO);
        assert_eq!(gives_up_after(AttemptError::Transient).await, Duration::from_secs(30));
        let limited = |failure| AttemptError::RateLimited(failure, Duration::from_secs(60));
        assert_eq!(gives_up_after(limited).await, RATE_LIMIT_WAIT_MAX);
    }
}
