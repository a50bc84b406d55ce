//! The `cluster backup`, `restore` and `recover` commands, which preserve the replicated state when its machines are
//! lost.

use std::{fs, io::ErrorKind, path::Path};

use anyhow::Context;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use reqwest::Method;
use ringhold_model::{
    NodeId,
    cluster::{ClusterState, NodeState},
};
use ringhold_raft::{Begun, IdentityError, RecoveryError, Survivor};

use crate::{
    cli::{RecoverArgs, RestoreArgs},
    client::{Client, Path as ApiPath},
    commands::input::read_text,
    commands::{certs::write, left_out::refuse_backup},
    failure::Failure,
    fields::Fields,
    output::print_line,
    terminal::print_note,
};

/// Saves the replicated state. The file is written atomically, and only its owner can read it, because it holds the
/// hashes of API keys.
pub(super) async fn backup(file: &Path, client: &Client) -> Result<(), Failure> {
    let response = client.call(Method::GET, &ApiPath::new("/api/cluster/backup")).await?;
    let state = state_in(response.text())?;
    write(file, response.text())?;
    print_note("note: this leaves out all items; `ringhold backup` saves them too");
    print_line(&format!("saved {} to {}", about(&state), file.display()))
}

pub(super) fn restore(arguments: &RestoreArgs) -> Result<(), Failure> {
    let file = &arguments.file;
    refuse_backup(file)?;
    let text = read_text(file, "name the file that `ringhold cluster backup` has written")?;
    let state = state_in(&text)?;
    let known = about(&state);
    let begun = restore_or_clean_up(arguments, state).map_err(failed)?;
    print_note("note: this leaves out all items; `ringhold restore` loads those that `ringhold backup` has saved");
    print_line(&format!("{} holds {known}.\n{}", arguments.data.display(), next_steps(begun)))
}

/// Writes the data folder. If that fails, as on a full disk, a folder that was missing or empty is emptied again.
fn restore_or_clean_up(arguments: &RestoreArgs, state: ClusterState) -> Result<Begun, RecoveryError> {
    let data = &arguments.data;
    let was_empty = fs::read_dir(data)
        .map_or_else(|error| error.kind() == ErrorKind::NotFound, |mut entries| entries.next().is_none());
    let restored = ringhold_raft::restore(data, arguments.store, state);
    // These errors mean that a node has started in the folder meanwhile. The files are then that node's, and must not
    // be deleted.
    let is_taken =
        matches!(restored, Err(RecoveryError::NotEmpty(_) | RecoveryError::Identity(IdentityError::Locked(_))));
    if was_empty && restored.is_err() && !is_taken {
        for path in fs::read_dir(data).into_iter().flatten().flatten().map(|entry| entry.path()) {
            // Ignore cleanup errors, so that the restore's own error is reported.
            let _ = if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) };
        }
    }
    restored
}

/// Turns a surviving node into a new single-node cluster. Without `--yes`, it only explains what would be lost.
pub(super) async fn recover(arguments: &RecoverArgs) -> Result<(), Failure> {
    let survivor = Survivor::open(&arguments.data).map_err(failed)?;
    let (node, others) = (survivor.node(), others(&survivor));
    print_line(&format!(
        "Node {node} of cluster {:016x} is left, with {}.\nGiven up for good: {others}; all cached values; and changes of the \
         configuration that had not reached node {node}.",
        survivor.cluster().0,
        about(survivor.state()),
    ))?;
    let answering = survivor.answering().await;
    if !answering.is_empty() {
        let names: Vec<_> = answering.iter().map(|(id, address)| format!("node {id} ({address})")).collect();
        print_note(&format!("WARNING: {} of the same cluster still answer: {}", names.len(), names.join(", ")));
        if arguments.yes && !arguments.force {
            return Err(Failure::failed(
                "nothing was changed, because other nodes of this cluster still answer. If a majority of the voters can be \
                 started again, do that instead of a recovery. Otherwise stop the nodes that answer, or add --force",
            ));
        }
    }
    if !arguments.yes {
        return print_line("Nothing was changed. Do it with --yes, if a majority of the voters is lost for good.");
    }
    let begun = survivor.go_on_alone().map_err(failed)?;
    print_line(&next_steps(begun))
}

fn others(survivor: &Survivor) -> String {
    let nodes = survivor.state().nodes.iter();
    let others = nodes.filter(|(id, node)| **id != survivor.node() && node.state != NodeState::Gone);
    let names: Vec<_> = others.map(|(id, node)| format!("node {id} ({})", node.addresses.rpc)).collect();
    if names.is_empty() { "no other node".to_owned() } else { names.join(", ") }
}

fn next_steps(begun: Begun) -> String {
    let Begun { cluster, node: NodeId(node) } = begun;
    format!(
        "It is a new cluster, {:016x}, of node {node} alone. Next:\n\
         1. start the node on this data folder;\n\
         2. start the other nodes with new, empty data folders, joining it (--join);\n\
         3. restart the routers.",
        cluster.0
    )
}

fn about(state: &ClusterState) -> String {
    let (namespaces, keys) = (state.namespaces.len(), state.keys.len());
    format!(
        "the state of entry {}: {namespaces} namespaces, {keys} API keys, {} configs",
        state.applied,
        state.configs.len()
    )
}

/// Decodes the cluster state from the response of `GET /api/cluster/backup`.
fn state_in(text: &str) -> Result<ClusterState, Failure> {
    let fields: Fields<'_> =
        serde_json::from_str(text).context("the data is not in the format of `ringhold cluster backup`")?;
    let state = fields.text("state").context("the data is not in the format of `ringhold cluster backup`")?;
    let bytes = STANDARD.decode(state).context("the backup is damaged")?;
    Ok(ClusterState::from_saved(&bytes).map_err(anyhow::Error::new)?)
}

fn failed(error: RecoveryError) -> Failure {
    Failure::Failed(error.into())
}
