//! Authenticates callers, and detects credentials that are revoked or expire while in use.

use std::{net::IpAddr, time::Duration};

use futures_util::future::BoxFuture;
use ringhold_model::cluster::{AccessCommand, Command};
use ringhold_rpc::Deadline;

use crate::{
    cache::{Cache, Caller, Failure, Reason},
    identity::{Identity, secret::id_in},
};

/// The longest wait for a newer view that may contain an unknown API key.
const REFRESH_TIMEOUT: Duration = Duration::from_millis(500);
/// The interval at which a waiting caller's credential is checked. Revocation and expiry must take effect within a
/// second.
const LAPSE_CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// The interval at which newly used API keys are reported to the cluster.
const REPORT_INTERVAL: Duration = Duration::from_secs(20);
/// The timeout of the proposal that reports used API keys.
const REPORT_TIMEOUT: Duration = Duration::from_secs(5);

impl Cache {
    /// Identifies the caller at `address` by its API key or token.
    pub async fn identify(&self, credential: Option<&str>, address: IpAddr) -> Caller {
        if !self.admission.is_on {
            return Caller::anyone(address);
        }
        let Some(text) = credential else { return Caller::new(address, Identity::Unknown) };
        let view = &self.dispatcher.view;
        let recognise = || self.admission.recognise(&view.load().keys, text, view.agreed_ms());
        // The agreed time comes with the first view, and a token's expiry cannot be judged without it.
        if !view.clock.is_known() && view.load().index() == 0 && text.contains('.') {
            self.refresh_keys().await;
        }
        let mut identity = recognise();
        if matches!(identity, Identity::Unknown) {
            identity = if id_in(text).is_some() {
                self.refresh_keys().await;
                recognise()
            } else {
                Box::pin(self.admission.tokens.find_at_provider(text, address, &view.clock)).await
            };
        }
        Caller::new(address, identity)
    }

    /// Rejects a caller whose credential has been revoked or has expired since it was identified.
    #[inline]
    pub fn confirm(&self, caller: &Caller) -> Result<(), Failure> {
        let view = &self.dispatcher.view;
        match caller.grant().is_some() && caller.has_lapsed(&view.load().keys, || view.agreed_ms()) {
            true => Err(Failure::not_applied(Reason::UnknownCaller)),
            false => Ok(()),
        }
    }

    /// Logs out a long-lived caller whose credential is no longer valid.
    #[inline]
    pub fn revalidate(&self, caller: &mut Caller) {
        if self.confirm(caller).is_err() {
            caller.log_out();
        }
    }

    /// Completes soon after the caller's credential is revoked or expires. Any wait or stream that can outlast a
    /// request's deadline must stop when this future completes.
    pub async fn lapsed(&self, caller: &Caller) -> Failure {
        if caller.grant().is_none() {
            return std::future::pending().await;
        }
        loop {
            tokio::time::sleep(LAPSE_CHECK_INTERVAL).await;
            if let Err(failure) = self.confirm(caller) {
                return failure;
            }
        }
    }

    /// Updates the view, which lacks all API keys right after startup, and may lack a key that another router has just
    /// created. Only a few updates run at a time, so that a flood of invalid keys cannot overload the nodes.
    fn refresh_keys(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let deadline = Deadline::after(REFRESH_TIMEOUT);
            if self.dispatcher.view.load().index() == 0 {
                let _ = self.await_view(deadline).await;
            } else if let Ok(_slot) = self.admission.view_updates.try_acquire() {
                let _ = self.dispatcher.catch_up(deadline).await;
            }
        })
    }

    /// Periodically reports to the cluster which API keys this router has seen in use. Never returns.
    pub async fn note_uses(&self) {
        loop {
            tokio::time::sleep(REPORT_INTERVAL).await;
            let view = self.dispatcher.view.load_full();
            let uses = view.keys.unreported_uses(&view.state);
            if !uses.is_empty() {
                let command = Command::Access(AccessCommand::NoteUses { uses });
                // If the proposal fails, the same uses are reported again after the next `REPORT_INTERVAL`.
                let _ = self.dispatcher.propose(command, Deadline::after(REPORT_TIMEOUT)).await;
            }
        }
    }
}
