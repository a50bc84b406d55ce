//! Proposes changes to the API keys, and makes room for a new key by revoking one that has expired.
//!
//! The state machine has no clock, so only a router can tell that a key has expired. Expired keys are otherwise kept, so
//! that the list explains why a client is refused.

use ringhold_model::{
    KeyId,
    cluster::{AccessCommand, AccessRejection, Command, Rejection},
    wire::Fault,
};
use ringhold_rest_core::{
    context::state::ApiState,
    definition::Input,
    error::{ApiError, CallKind},
};
use ringhold_router_core::cache::{self, Failure, Reason};

/// The most times that one request makes room. Concurrent requests may take the room that it has made.
const REVOCATIONS_MAX: usize = 64;

/// Proposes a command for the key `id`.
pub(super) async fn propose<B>(
    api: &ApiState,
    id: KeyId,
    command: AccessCommand,
    input: &Input<B>,
) -> Result<(), ApiError> {
    api.await_view(input.deadline, CallKind::Write).await?;
    let submit = async |command| api.cache.propose(input.audited(Command::Access(command)), input.deadline).await.err();
    let mut failure = submit(command.clone()).await;
    for _ in 0..REVOCATIONS_MAX {
        if !matches!(failure.as_ref().and_then(rejection), Some(AccessRejection::TooMany(_))) {
            break;
        }
        api.catch_up(CallKind::Write, input.deadline).await?;
        let Some(id) = longest_expired(api) else { break };
        // If this fails, as when another request has revoked the same key, the next attempt shows whether there is room.
        submit(AccessCommand::Revoke { id }).await;
        failure = submit(command.clone()).await;
    }
    match failure {
        None => Ok(()),
        Some(failure) if rejection(&failure) == Some(&AccessRejection::Unknown) => {
            Err(ApiError::UnknownKey(cache::id_text(id)))
        }
        Some(failure) => Err(api.error(&failure, CallKind::Write)),
    }
}

fn rejection(failure: &Failure) -> Option<&AccessRejection> {
    match &failure.reason {
        Reason::Refused(Fault::Rejected(Rejection::Access(rejection))) => Some(rejection),
        _ => None,
    }
}

fn longest_expired(api: &ApiState) -> Option<KeyId> {
    let view = api.shared.view.load();
    let (expires_at_ms, id) = view.state.keys.iter().filter_map(|(id, key)| Some((key.expires_at_ms?, *id))).min()?;
    (expires_at_ms <= api.shared.view.agreed_ms()).then_some(id)
}
