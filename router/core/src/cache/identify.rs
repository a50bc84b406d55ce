//! From a credential to a caller.

use std::{net::IpAddr, time::Duration};

use ringhold_model::cluster::{AccessCommand, Command};
use ringhold_rpc::Deadline;

use super::{
    Cache, Caller, Failure, Reason,
    admission::{Identity, id_in},
    wall_ms,
};

/// Longest wait for a state that may know a key.
const LOOK_WAIT: Duration = Duration::from_millis(500);
/// How often a waiting caller's credential is checked. Revocation and expiry are promised to take effect within a second.
const LAPSE_CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// How often uses of keys are told to the cluster, if there is news.
const USES_PAUSE: Duration = Duration::from_secs(20);
/// Longest wait until that is noted.
const NOTE_WAIT: Duration = Duration::from_secs(5);

impl Cache {
    /// Who calls from `address` and shows this key or token.
    pub async fn identify(&self, credential: Option<&str>, address: IpAddr) -> Caller {
        if !self.admission.is_on {
            return Caller::anyone(address);
        }
        let Some(text) = credential else { return Caller::new(address, Identity::Unknown) };
        let recognise = || self.admission.recognise(&self.dispatcher.view.load().keys, text, wall_ms());
        let mut identity = recognise();
        if matches!(identity, Identity::Unknown) && id_in(text).is_some() {
            Box::pin(self.look_anew()).await;
            identity = recognise();
        }
        Caller::new(address, identity)
    }

    /// Refuses a caller whose credential has been revoked or has expired since it was identified.
    #[inline]
    pub fn confirm(&self, caller: &Caller) -> Result<(), Failure> {
        match caller.grant().is_some() && caller.has_lapsed(&self.dispatcher.view.load().keys) {
            true => Err(Failure::not_applied(Reason::UnknownCaller)),
            false => Ok(()),
        }
    }

    /// Takes all rights from a long-lived caller whose credential is no longer valid.
    #[inline]
    pub fn revalidate(&self, caller: &mut Caller) {
        if self.confirm(caller).is_err() {
            caller.log_out();
        }
    }

    /// Completes soon after the caller's credential is revoked or expires. Every wait and stream that can outlast a request's deadline
    /// races against this.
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

    /// A key that another router made a moment ago is not in sight yet, nor is any right after the start. Who floods the router
    /// with made-up keys has a few of them looked for at a time.
    async fn look_anew(&self) {
        let deadline = Deadline::after(LOOK_WAIT);
        if self.dispatcher.view.load().index() == 0 {
            let _ = self.await_view(deadline).await;
        } else if let Ok(_slot) = self.admission.looks.try_acquire() {
            let _ = self.dispatcher.catch_up(deadline).await;
        }
    }

    /// Tells the cluster which keys were used here, for as long as it is polled.
    pub async fn note_uses(&self) {
        loop {
            tokio::time::sleep(USES_PAUSE).await;
            let view = self.dispatcher.view.load_full();
            let uses = view.keys.unnoted_uses(&view.state);
            if !uses.is_empty() {
                let command = Command::Access(AccessCommand::NoteUses { uses });
                // Lost, it is told the next time.
                let _ = self.dispatcher.propose(command, Deadline::after(NOTE_WAIT)).await;
            }
        }
    }
}
