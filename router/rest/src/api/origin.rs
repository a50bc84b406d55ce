//! Where a request comes from: what the audit log tells of it.

use http::Extensions;
use ringhold_model::cluster::{Caller, Command};
use ringhold_router_core::{cache, connections::Peer};

use crate::{http::RequestTag, rest::ApiError};

/// The other end of the connection, and the request's name. Goes with every request but those about single keys and batches.
#[derive(Clone, Debug)]
pub(super) struct Origin {
    pub(super) peer: Peer,
    pub(crate) tag: RequestTag,
}

/// Who makes a request, as it was settled when it came in.
pub(crate) fn settled(extensions: &Extensions) -> Result<&cache::Caller, ApiError> {
    extensions.get().ok_or_else(|| ApiError::Internal("nobody has settled who calls".into()))
}

/// Who makes a request, for the audit log.
pub(crate) fn caller(extensions: &Extensions) -> Option<Caller> {
    let (origin, caller) = (extensions.get::<Origin>()?, extensions.get::<cache::Caller>()?);
    Some(caller.for_audit(origin.tag.as_str().to_owned()))
}

/// `command` as the caller of this request gives it, so that it is noted in the audit log.
pub(crate) fn audited(command: Command, extensions: &Extensions) -> Command {
    match caller(extensions) {
        Some(caller) => command.audited(caller),
        None => command,
    }
}
