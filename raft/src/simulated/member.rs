//! A simulated Raft member. It runs openraft, elections, leases and membership changes like a real node, on a simulated
//! [`Disk`].
//!
//! It skips the bootstrap. It also has its own loop for the leader's routine duties, because the real loop plans on
//! another thread, whose timing a seed cannot reproduce.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use openraft::{Config, SnapshotPolicy};
use ringhold_model::{
    FeatureLevel,
    cluster::{ClusterState, Command, Reply, Seed},
    wire,
};
use tokio::{task::JoinSet, time::sleep};

use super::disk::Disk;
use crate::{
    announce, borrow, clock_check,
    config::raft_config,
    disk_reports, election,
    error::RunError,
    idle,
    launch::launch,
    leader::{self, Duties, Facts, Handovers},
    leasing::{self, LeadershipId, now_ms},
    options::{Compaction, Founding},
    probing,
    propose::propose_as_leader,
    shared::{Me, Shared},
    state_machine::StateMachine,
    status,
    types::{Peer, Raft},
};

/// The interval at which the leader's duties are checked.
const CHECK_INTERVAL: Duration = Duration::from_millis(25);
/// The timeout of one of the leader's commands.
const COMMAND_MAX: Duration = Duration::from_secs(5);
/// The milliseconds for which a command that had no effect is not proposed again.
const FUTILE_PAUSE_MS: u64 = 1_000;

/// The options of a simulated node that takes part in Raft.
#[derive(Clone, Debug)]
pub struct Member {
    /// The disk that holds the node's Raft log and snapshots.
    pub disk: Disk,
    /// The founding voters. All nodes must get the same list, and the first founder initialises Raft.
    pub founders: Vec<Seed>,
    /// The cluster's initial settings.
    pub founding: Founding,
    /// The thresholds for log compaction. With `None` the log is never compacted.
    pub compaction: Option<Compaction>,
}

/// Starts Raft, and runs the tasks that a Raft member needs in addition to those of every simulated node.
pub(super) async fn run(shared: Arc<Shared>, member: Member, leases: leasing::Inbox) {
    let raft = match begin(&shared, &member).await {
        Ok(raft) => raft,
        Err(error) => return member.disk.note_start_failure(error.to_string()),
    };
    let mut tasks = JoinSet::new();
    tasks.spawn(member.disk.clone().keep_syncing());
    tasks.spawn(status::run(Arc::clone(&shared)));
    tasks.spawn(idle::run(Arc::clone(&shared)));
    tasks.spawn(announce::keep_announcing(Arc::clone(&shared)));
    tasks.spawn(disk_reports::run(Arc::clone(&shared)));
    tasks.spawn(borrow::run(Arc::clone(&shared)));
    tasks.spawn(clock_check::run(Arc::clone(&shared)));
    tasks.spawn(probing::run(Arc::clone(&shared)));
    tasks.spawn(election::campaign::run(Arc::clone(&shared)));
    tasks.spawn(election::tenure::run(Arc::clone(&shared)));
    tasks.spawn(leader::keep_members(Arc::clone(&shared)));
    tasks.spawn(leasing::server::run(Arc::clone(&shared), leases));
    tasks.spawn(do_duties(Arc::clone(&shared)));
    tasks.spawn(leader::do_urgent(Arc::clone(&shared)));
    if member.disk.is_empty() && member.founders.first().map(|seed| seed.id) == shared.me().node {
        let peer = |seed: &Seed| Peer {
            rpc: seed.addresses.rpc.clone(),
            health: seed.addresses.health.clone(),
            birth: seed.birth,
        };
        let voters: BTreeMap<u64, Peer> = member.founders.iter().map(|seed| (seed.id.0, peer(seed))).collect();
        if let Err(error) = raft.initialize(voters).await {
            tracing::warn!(%error, "the cluster is not formed");
        }
    }
    while tasks.join_next().await.is_some() {}
}

async fn begin(shared: &Arc<Shared>, member: &Member) -> Result<Raft, RunError> {
    let disk = &member.disk;
    let machine = StateMachine::open(disk.clone(), disk.purged(), disk.durability(), Arc::clone(&shared.view))?;
    let config = match member.compaction {
        Some(_) => raft_config(shared),
        None => Config { snapshot_policy: SnapshotPolicy::Never, ..raft_config(shared) },
    };
    let me = shared.me();
    let raft = launch(shared, me.node.unwrap_or_default(), config, disk.clone(), machine)
        .await
        .map_err(|error| RunError::Raft(error.to_string()))?;
    shared.set_me(Me { raft: Some(raft.clone()), raft_run: 1, durability: member.disk.durability(), ..Me::clone(&me) });
    Ok(raft)
}

async fn do_duties(shared: Arc<Shared>) {
    let mut tenure: Option<(LeadershipId, Duties)> = None;
    let mut handovers = Handovers::default();
    let mut futile: BTreeMap<Vec<u8>, u64> = BTreeMap::new();
    loop {
        sleep(CHECK_INTERVAL).await;
        let state = shared.view.state();
        let Some((lead, leases)) =
            shared.leases().filter(|_| shared.published_status().has_leader && state.is_formed())
        else {
            (tenure, handovers) = (None, Handovers::default());
            continue;
        };
        let known = tenure.take().filter(|(of, _)| *of == lead);
        let (_, duties) = tenure.insert(known.unwrap_or_else(|| (lead, Duties::default())));
        let facts = Facts { state: &state, leases: &leases, now_ms: now_ms(), may_plan: true };
        let due = duties.due_with(&facts, &leader::Contact::of(&shared, &state));
        shared.keep_away(&duties.kept_away(&facts), duties.set_aside());
        let due = handovers.admit(due, &facts, |node| shared.control_channel(node));
        futile.retain(|_, at_ms| now_ms() < *at_ms + FUTILE_PAUSE_MS);
        // Like the real leader, raise the feature level before the first plan opens the cluster to clients.
        for command in rise(&state).into_iter().chain(due) {
            let name = wire::encode(&command).unwrap_or_default();
            if futile.contains_key(&name) {
                continue;
            }
            match propose_as_leader(&shared, lead, command, COMMAND_MAX).await {
                Ok((_, Reply::Moved(0) | Reply::Ranges { touched: 0, .. })) => {
                    futile.insert(name, now_ms());
                }
                Ok(_) => {}
                Err(_) => break,
            }
        }
    }
}

/// Returns the command that raises the feature level to the current one, which all simulated nodes support.
fn rise(state: &ClusterState) -> Option<Command> {
    let level = FeatureLevel::CURRENT;
    (state.level < level).then_some(Command::RaiseLevel { level, nodes: state.started_nodes() })
}
