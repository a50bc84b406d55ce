//! Polls the cluster status.

use std::time::Duration;

use reqwest::Method;

use super::status;
use crate::{
    client::{ApiResponse, Client},
    failure::Failure,
};

/// The number of consecutive failures at which polling gives up. Fewer are tolerated, because the router may be
/// restarting or the cluster electing a leader.
const FAILURES_MAX: u32 = 5;

pub(super) struct Poll<'c> {
    client: &'c Client,
    every: Duration,
    is_first: bool,
}

impl<'c> Poll<'c> {
    /// Creates a poll whose first request is immediate, and whose later ones each wait for `every`.
    pub(super) fn new(client: &'c Client, every: Duration) -> Self {
        Self { client, every, is_first: true }
    }

    /// Returns the next status. Fails after [`FAILURES_MAX`] consecutive errors.
    pub(super) async fn next(&mut self) -> Result<ApiResponse, Failure> {
        let mut failures = 0;
        loop {
            if !std::mem::take(&mut self.is_first) {
                tokio::time::sleep(self.every).await;
            }
            match self.client.call(Method::GET, &status::path()).await {
                Ok(response) => return Ok(response),
                Err(failure) if failures + 1 >= FAILURES_MAX => return Err(failure),
                Err(_) => failures += 1,
            }
        }
    }
}
