//! Turns a document or an earlier revision into one checked Raft command, and proposes it.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt, TryStreamExt, stream};
use ringhold_model::{
    FeatureLevel,
    cluster::{ClusterState, Command, Difference, Field, Owner, Purpose, Rejection, Setting, differences},
    config::Backend,
    document::{Document, Mistake},
    key::{DEFAULT_NAMESPACE, NAMESPACES_MAX},
    wire::{self, Fault, HistoryReply, HistoryRequest},
};
use ringhold_rest_core::{
    context::state::ApiState,
    definition::{Input, Success},
    error::{ApiError, CallKind, FieldFault},
};
use ringhold_rpc::Deadline;

use super::{effects::Effects, response::Diff};

/// The maximum size of the command. With its caller, it must fit into one 64 KiB log entry.
const COMMAND_BYTES_MAX: usize = 62_000;
/// The number of namespaces that are created concurrently.
const CREATIONS_MAX: usize = 32;
/// The number of fields that the error for an outdated diff names.
const OUTDATED_SHOWN: usize = 5;

/// A requested configuration.
pub(super) struct Request {
    /// The desired values. Those of a rollback have no lines.
    pub(super) document: Document,
    pub(super) prune: bool,
    /// The revision of the diff that the caller has seen.
    pub(super) pinned: Option<u64>,
    pub(super) purpose: Purpose,
    pub(super) message: String,
}

/// The changes that a request makes to the cluster.
pub(super) struct Proposal {
    request: Request,
    pub(super) changes: Vec<Difference>,
    pub(super) new_namespaces: Vec<String>,
}

impl Request {
    /// Compares the request with the router's view, which must be up to date. Applies it if the call is a write.
    pub(super) async fn run<B>(
        self,
        api: &ApiState,
        input: &Input<B>,
        kind: CallKind,
    ) -> Result<Success<Diff>, ApiError> {
        let (deadline, now) = (input.deadline, api.shared.view.load_full());
        let request = HistoryRequest { view: now.index(), at: self.pinned, ..HistoryRequest::default() };
        let history = api.to_api_error(api.cache.revisions(request, deadline).await, kind)?;
        let (view, revision) = (now.clone(), history.current);
        let (proposal, then) = in_background(move || {
            let proposal = Proposal::new(self, &view.state);
            proposal.check_pin(&view.state, &history)?;
            proposal.preview(&view.state).map(|then| (proposal, then))
        })
        .await??;
        proposal.check_support(api, deadline).await?;
        let effects = Effects::estimate(api, (&now.state, &then), &proposal.changes, (kind, deadline)).await?;
        let diff = Diff::new(revision, &proposal, (&now.state, &then), effects);
        if kind == CallKind::Read || diff.is_empty() {
            return Ok(Success(diff));
        }
        Ok(Success(diff.applied(proposal.propose(api, input).await?.unwrap_or(revision))))
    }
}

impl Proposal {
    fn new(request: Request, state: &ClusterState) -> Self {
        let changes = differences(&state.configuration(), &request.document.desired, request.prune);
        let existing: BTreeSet<_> = state.namespaces.values().map(|namespace| &namespace.name).collect();
        let changed = changes.iter().filter_map(|change| change.setting.owner.namespace());
        let named: BTreeSet<_> = changed.chain(request.document.namespaces.keys()).collect();
        let new_namespaces = named.difference(&existing).map(|name| (*name).clone()).collect();
        Self { request, changes, new_namespaces }
    }

    /// Rejects the request if it would make a change that the caller's earlier diff did not show.
    fn check_pin(&self, state: &ClusterState, history: &HistoryReply) -> Result<(), ApiError> {
        let Some(pinned) = self.request.pinned.filter(|pinned| *pinned != history.current) else { return Ok(()) };
        let refused = |why| {
            ApiError::Outdated(format!("{why}; the current revision is {}. Nothing was changed", history.current))
        };
        let past = history.past.as_ref().ok_or_else(|| refused(format!("The history has no revision {pinned}")))?;
        let shown = differences(&past.configuration, &self.request.document.desired, self.request.prune);
        let shown: BTreeMap<_, _> = shown.iter().map(|change| (&change.setting, change.before)).collect();
        // A backend's own value would also replace what someone has since set for its whole namespace.
        let current = state.configuration();
        let is_covered_anew = |Setting { owner, field }: &Setting| {
            let whole = owner.namespace().map(|name| Setting { owner: Owner::Namespace(name.clone()), field: *field });
            whole.is_some_and(|whole| past.configuration.get(&whole) != current.get(&whole))
        };
        let outdated = self
            .changes
            .iter()
            .filter(|change| shown.get(&change.setting) != Some(&change.before) || is_covered_anew(&change.setting));
        let names: Vec<_> = outdated.take(OUTDATED_SHOWN).map(|change| change.setting.to_string()).collect();
        if names.is_empty() {
            Ok(())
        } else {
            Err(refused(format!("Since revision {pinned}, someone has changed {}", names.join(", "))))
        }
    }

    fn command(&self, state: &ClusterState) -> Command {
        Command::Configure {
            edits: state.edits(&self.changes),
            expected: Some(
                state.fingerprint_of_values(self.changes.iter().map(|change| (change.setting.field, change.before))),
            ),
            purpose: self.request.purpose,
            message: self.request.message.clone(),
        }
    }

    /// Returns the state after the changes, or the error with which the cluster would reject them.
    fn preview(&self, state: &ClusterState) -> Result<ClusterState, ApiError> {
        if let Some(excess) = self.new_namespaces.get(NAMESPACES_MAX.saturating_sub(state.namespaces.len())) {
            let message = format!("with {excess}, the cluster would have more than {NAMESPACES_MAX} namespaces");
            return Err(rejected(self.request.document.namespaces.get(excess), message));
        }
        let creations: Vec<_> =
            self.new_namespaces.iter().map(|name| Command::CreateNamespace { name: name.clone() }).collect();
        let state = state.preview(&creations).map_err(|rejection| self.explain(&rejection))?;
        let command = self.command(&state);
        if !state.has_covering_fields() && command.level() >= FeatureLevel::COVERING_FIELDS {
            return Err(ApiError::from_fault(&Fault::Rejected(Rejection::NeedsUpgrade), CallKind::Write));
        }
        if wire::encode(&command).is_ok_and(|bytes| bytes.len() <= COMMAND_BYTES_MAX) {
            return state.preview(&[command]).map_err(|rejection| self.explain(&rejection));
        }
        Err(ApiError::TooLarge(format!(
            "The changes of {} fields do not fit into one log entry; apply them in parts, with fewer namespaces in each",
            self.changes.len()
        )))
    }

    /// Converts a rejection, attributing it to the line of the changed field that its message names first.
    fn explain(&self, rejection: &Rejection) -> ApiError {
        let message = rejection.to_string();
        let blamed = self.changes.iter().filter_map(|Difference { setting, .. }| {
            Some((message.find(setting.field.name())?, self.request.document.lines.get(setting)?))
        });
        rejected(blamed.min().map(|(_, line)| line), message)
    }

    /// Rejects the changes that the state machine would accept, but that this router or some node cannot serve.
    async fn check_support(&self, api: &ApiState, deadline: Deadline) -> Result<(), ApiError> {
        let (mut checked, ttl_max) = (BTreeSet::from([Backend::Memory]), api.options().limits.ttl_seconds);
        for Difference { setting, after, .. } in &self.changes {
            let (Some(value), line) = (*after, self.request.document.lines.get(setting)) else { continue };
            if setting.field == Field::DefaultTtl && value > ttl_max {
                return Err(rejected(
                    line,
                    format!("{setting} is above the router's CACHE_MAX_TTL of {ttl_max} seconds"),
                ));
            }
            let backend = match setting.owner {
                // An export may have these even for the backends that its nodes lack.
                Owner::Space(ref name, _)
                    if name == DEFAULT_NAMESPACE
                        && (setting.field.covers_backends() || setting.field == Field::LfuAging) =>
                {
                    continue;
                }
                Owner::Space(_, backend) => backend,
                _ if setting.field == Field::DefaultBackend => Backend::ALL[value as usize],
                _ => continue,
            };
            if checked.insert(backend) {
                match api.check_configured(backend, &[], deadline).await {
                    Err(ApiError::Invalid(faults)) => {
                        return Err(rejected(line, faults.into_iter().map(|fault| fault.msg).collect()));
                    }
                    other => other?,
                }
            }
        }
        Ok(())
    }

    /// Applies the changes, and returns the number of the new revision if there is one.
    ///
    /// The id of a namespace is the index of the log entry that created it, so new namespaces need entries of their own.
    /// If the changes then fail, those namespaces stay empty and unconfigured, as after a write that failed.
    async fn propose<B>(&self, api: &ApiState, input: &Input<B>) -> Result<Option<u64>, ApiError> {
        let (deadline, kind) = (input.deadline, CallKind::Write);
        let create = |name: String| async move { api.cache.make_namespace(&name, deadline).await.map(drop) };
        let creations = stream::iter(self.new_namespaces.clone()).map(create).buffer_unordered(CREATIONS_MAX);
        api.to_api_error(creations.try_collect::<()>().await, kind)?;
        if self.changes.is_empty() {
            return Ok(None);
        }
        let command = input.audited(self.command(&api.shared.view.load().state));
        let (index, _) = api.propose(command, deadline).await?;
        let unconfirmed =
            || ApiError::unknown("The changes are committed, but not every node has confirmed them", kind);
        if !api.cache.barrier(index, deadline).await.missing.is_empty() {
            return Err(unconfirmed());
        }
        let history = api.cache.revisions(HistoryRequest { view: index, ..HistoryRequest::default() }, deadline).await;
        history.map(|history| Some(history.current)).map_err(|_| unconfirmed())
    }
}

/// Returns the error for a change that the cluster cannot make: a validation error if a line of the document causes it.
fn rejected(line: Option<&usize>, message: String) -> ApiError {
    match line {
        Some(&line) => invalid(vec![Mistake { line, message }]),
        None => ApiError::invalid(FieldFault::new("value_error", &["body"], message)),
    }
}

/// Returns the validation error for the mistakes in a document.
pub(super) fn invalid(mistakes: Vec<Mistake>) -> ApiError {
    let fault = |mistake: Mistake| FieldFault::new("value_error", &["body", "document"], mistake.to_string());
    ApiError::Invalid(mistakes.into_iter().map(fault).collect())
}

/// Runs work that, for a thousand namespaces, would delay this worker's other requests.
pub(super) async fn in_background<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, ApiError> {
    tokio::task::spawn_blocking(work)
        .await
        .map_err(|_| ApiError::Internal("the document could not be processed".into()))
}
