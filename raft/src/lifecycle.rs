//! Owns the node's identity and its Raft instance. It forms or joins a cluster as `bootstrap` decides, and starts and
//! stops Raft.

use std::{collections::BTreeMap, io, sync::Arc, time::Duration};

use openraft::error::{InitializeError, RaftError};
use ringhold_model::{
    ClusterId, FeatureLevel,
    cluster::{Command, Rejection, Reply},
    wire::{Channel, ConsentReply, ConsentRequest, Fault, Method},
};
use ringhold_rpc::{CallersOptions, Deadline};
use tokio::{sync::mpsc, task::JoinSet};

use crate::{
    announce,
    bootstrap::{self, ConsentCall, ConsentDecision, Step, Wait, on_consent},
    config::raft_config,
    diagnosis,
    error::RunError,
    folder::Folder,
    folder_check::OUTDATED,
    identity::{Identity, IdentityError, Standing},
    launch::launch,
    level_floor,
    migrations::undo_interrupted_install,
    options::Formation,
    propose::propose_through,
    shared::{Me, Shared},
    snapshot::Snapshots,
    state_machine::StateMachine,
    store::{self, LogStore, OnFatal, StoreError, StoreKind},
    types::{LogId, Peer, Raft},
};

/// The interval between attempts to form or join a cluster.
const TICK: Duration = Duration::from_millis(150);
/// The timeout of a consent request, which includes one durable write at the seed.
const CONSENT_MAX: Duration = Duration::from_secs(5);
/// The timeout of one attempt to register with a running cluster.
const REGISTER_MAX: Duration = Duration::from_secs(3);
/// The number of attempts after which the reason for waiting is logged again.
const LOG_WAIT_EVERY: u32 = 40;

/// The task that owns the identity, the log and the Raft instance. No other task changes them.
pub(crate) struct Lifecycle {
    shared: Arc<Shared>,
    folder: Folder,
    identity: Identity,
    kind: StoreKind,
    on_fatal: OnFatal,
    /// The Raft log. It is opened as soon as the node has an id, and stays open while Raft is briefly stopped.
    log: Option<LogStore>,
    raft: Option<Raft>,
    raft_run: u64,
    vote_floor: Option<LogId>,
    waits: (Option<Wait>, u32),
    /// The cluster that has removed this machine's former node automatically. The node joins no other.
    pub(crate) only_cluster: Option<ClusterId>,
}

impl Lifecycle {
    /// Creates the lifecycle. If the node already has an id, this opens the log, so that damage is found before the
    /// node talks to any peer. Blocking.
    pub(crate) fn open(
        shared: Arc<Shared>,
        folder: Folder,
        identity: Identity,
        kind: StoreKind,
        on_fatal: OnFatal,
    ) -> Result<Self, StoreError> {
        let log = match identity.standing.node() {
            Some(_) => Some(store::open(kind, &folder.log(identity.standing.cluster(), kind), Arc::clone(&on_fatal))?),
            None => None,
        };
        let lifecycle = Self {
            shared,
            folder,
            identity,
            kind,
            on_fatal,
            log,
            raft: None,
            raft_run: 0,
            vote_floor: None,
            waits: (None, 0),
            only_cluster: None,
        };
        lifecycle.publish_identity();
        Ok(lifecycle)
    }

    /// Runs until cancelled or until an error occurs. Raft has stopped when this returns.
    pub(crate) async fn run(mut self, mut consents: mpsc::Receiver<ConsentCall>) -> Result<(), RunError> {
        let ended = self.drive(&mut consents).await;
        self.stop_raft().await;
        ended
    }

    async fn drive(&mut self, consents: &mut mpsc::Receiver<ConsentCall>) -> Result<(), RunError> {
        if self.identity.lineage.is_outdated {
            return self.refuse_folder();
        }
        if self.log.is_some() {
            self.start_raft().await?;
        }
        let (cancel, outdated) = (self.shared.cancel.clone(), self.shared.folder_check.outdated.clone());
        loop {
            let is_settled = self.is_member()?;
            tokio::select! {
                () = cancel.cancelled() => return Ok(()),
                () = outdated.cancelled() => return self.refuse_folder(),
                () = newer_level(&self.shared) => return Err(StoreError::newer_release().into()),
                why = failure(self.raft.as_ref()) => return Err(RunError::Raft(why)),
                () = self.shared.token_renewals.due.notified() => {
                    self.shared.token_renewals.store(&mut self.identity, &self.folder).await;
                }
                Some(call) = consents.recv() => self.consent(call).await?,
                () = tokio::time::sleep(TICK), if !is_settled => self.try_bootstrap().await?,
            }
        }
    }

    /// Marks the data folder as outdated for all later starts, and fails with the explanation.
    fn refuse_folder(&mut self) -> Result<(), RunError> {
        self.shared.folder_check.outdated.cancel();
        self.identity.lineage.is_outdated = true;
        self.identity.save(&self.folder)?;
        Err(IdentityError::Io { path: self.folder.path().to_owned(), source: io::Error::other(OUTDATED) }.into())
    }

    /// Returns whether this node has registered with a cluster, or is a founding voter whose log holds an entry.
    pub(crate) fn is_member(&self) -> Result<bool, StoreError> {
        match (&self.identity.standing, &self.log) {
            (Standing::Registered { .. }, _) => Ok(true),
            (Standing::Consented { .. }, Some(log)) => Ok(!log.is_empty()?),
            _ => Ok(false),
        }
    }

    /// Makes one attempt to form or join a cluster.
    async fn try_bootstrap(&mut self) -> Result<(), RunError> {
        let formation = self.shared.settings.formation.clone();
        let me = self.shared.addresses.rpc.clone();
        let others = match &formation {
            Formation::Alone => Vec::new(),
            Formation::Seeds(addresses) | Formation::Join(addresses) => {
                addresses.iter().filter(|address| **address != me).cloned().collect()
            }
        };
        // Shutdown does not wait for peers to respond, here or in the later steps. All progress is durable, and resumes
        // at the next start.
        let Some(mut responses) =
            self.shared.cancel.run_until_cancelled(announce::announce_to(&self.shared, &others)).await
        else {
            return Ok(());
        };
        if self.is_member()? {
            return Ok(());
        }
        for (_, reply) in &mut responses {
            reply.take_if(|reply| self.only_cluster.is_some_and(|cluster| reply.cluster != cluster));
        }
        match bootstrap::next_step(&self.identity.standing, &me, &formation, &responses) {
            Step::Register { cluster, through } => self.register(cluster, &through).await,
            Step::AskConsents { seeds } => self.form(&seeds).await,
            Step::Wait(wait) => {
                *self.shared.diagnosis.obstacle.lock() = Some(self.shared.diagnosis.obstacle_of(&wait, &responses));
                self.log_wait(wait);
                Ok(())
            }
        }
    }

    /// Forms a cluster if all seeds consent. After a crash or a refusal, the next attempt uses the same cluster id.
    async fn form(&mut self, seeds: &[String]) -> Result<(), RunError> {
        let me = self.shared.addresses.rpc.clone();
        if !bootstrap::was_drawn_for(self.identity.standing.cluster(), seeds) {
            let cluster = bootstrap::draw_cluster(rand::random(), seeds);
            let standing = Standing::Consented { cluster, seat: bootstrap::seat_of(&me, seeds) };
            if self.identity.standing == Standing::Pristine {
                self.set_standing(standing).await?;
            } else if !self.abandon_cluster(standing).await? {
                return Ok(());
            }
        }
        let request = ConsentRequest {
            cluster: self.identity.standing.cluster(),
            seeds: seeds.to_vec(),
            birth: self.identity.birth,
        };
        let collected = self.shared.cancel.run_until_cancelled(collect_consents(&self.shared, &request, &me)).await;
        let Some(mut peers) = collected.flatten() else { return Ok(()) };
        let own = &self.shared.addresses;
        peers.insert(me, Peer { rpc: own.rpc.clone(), health: own.health.clone(), birth: self.identity.birth });
        let voters: BTreeMap<u64, Peer> = (1..)
            .zip(bootstrap::founders(seeds))
            .filter_map(|(id, address)| peers.remove(address).map(|peer| (id, peer)))
            .collect();
        let Some(raft) = &self.raft else { return Ok(()) };
        tracing::info!(cluster = request.cluster.0, ?seeds, "all seeds agreed; forming the cluster");
        match raft.initialize(voters).await {
            Ok(()) | Err(RaftError::APIError(InitializeError::NotAllowed(_))) => Ok(()),
            Err(error) => Err(RunError::Raft(error.to_string())),
        }
    }

    async fn register(&mut self, cluster: ClusterId, through: &[String]) -> Result<(), RunError> {
        let asking = level_floor::join_obstacle(&self.shared, through);
        let Some(obstacle) = self.shared.cancel.run_until_cancelled(asking).await else { return Ok(()) };
        if let Some(obstacle) = obstacle {
            if self.shared.diagnosis.obstacle.lock().replace(obstacle.clone()).as_ref() != Some(&obstacle) {
                tracing::warn!("this node does not join: {obstacle}");
            }
            return Ok(());
        }
        if self.identity.standing.node().is_some() && !self.abandon_cluster(Standing::Pristine).await? {
            return Ok(());
        }

        let settings = &self.shared.settings;
        let proposal = self.shared.name(Command::Register {
            birth: self.identity.birth,
            addresses: self.shared.addresses.clone(),
            zone: settings.zone.clone(),
            weight: settings.weight,
        });
        let asked = propose_through(&self.shared, through, &proposal, Deadline::after(REGISTER_MAX));
        let Some(answer) = self.shared.cancel.run_until_cancelled(asked).await else { return Ok(()) };
        match answer {
            Ok((_, Ok(Reply::Registered(node, replaced)))) => {
                self.set_standing(Standing::Registered { cluster, node }).await?;
                tracing::info!(node.id = node.0, cluster = cluster.0, ?replaced, "registered with the cluster");
                Ok(())
            }
            Ok((_, Err(Rejection::NodeGone(node)))) => Err(RunError::Removed(node)),
            Ok((_, Err(Rejection::NotFormed))) => Ok(()),
            Ok((_, Err(rejection))) => {
                let obstacle = Some(rejection.to_string());
                if std::mem::replace(&mut *self.shared.diagnosis.obstacle.lock(), obstacle.clone()) != obstacle {
                    tracing::warn!(%rejection, "the cluster rejects this node's request to join; retrying");
                }
                Ok(())
            }
            other => {
                *self.shared.diagnosis.obstacle.lock() = None;
                tracing::warn!(answer = ?other, "this node's request to join the cluster failed; retrying");
                Ok(())
            }
        }
    }

    /// Handles a seed's consent request. A granted consent is durable before the response is sent.
    async fn consent(&mut self, call: ConsentCall) -> Result<(), RunError> {
        let reply = self.decide(&call.request).await?;
        // Ignore a failed send: the requesting seed may have stopped waiting, and will then ask again.
        drop(call.done.send(reply));
        Ok(())
    }

    async fn decide(&mut self, request: &ConsentRequest) -> Result<Result<ConsentReply, Fault>, RunError> {
        let (me, is_member) = (self.shared.addresses.rpc.clone(), self.is_member()?);
        let formation = &self.shared.settings.formation;
        match on_consent(&self.identity, is_member, &me, formation, request) {
            ConsentDecision::AlreadyGranted => {}
            ConsentDecision::Grant(standing) => self.set_standing(standing).await?,
            ConsentDecision::Supersede(standing) => {
                if !self.abandon_cluster(standing).await? {
                    return Ok(Ok(ConsentReply::Member { cluster: self.identity.standing.cluster() }));
                }
            }
            ConsentDecision::Member(cluster) => return Ok(Ok(ConsentReply::Member { cluster })),
            ConsentDecision::OtherSeeds(seeds) => {
                tracing::error!(own = ?seeds, theirs = ?request.seeds, "a seed was started with another list of seeds; RINGHOLD_SEEDS must be the same on all seeds");
                return Ok(Ok(ConsentReply::OtherSeeds { seeds }));
            }
            ConsentDecision::GivenUp => return Ok(Err(Fault::WrongPeer)),
        }
        Ok(Ok(ConsentReply::Granted { birth: self.identity.birth, addresses: self.shared.addresses.clone() }))
    }

    /// Abandons the cluster that this node has consented to, draws a new `birth`, and changes to the standing `next`.
    /// Returns false if the log has received an entry in the meantime, because the node is then a member and must
    /// remain one.
    async fn abandon_cluster(&mut self, next: Standing) -> Result<bool, RunError> {
        self.stop_raft().await;
        if self.is_member()? {
            self.start_raft().await?;
            return Ok(false);
        }
        let old = self.identity.standing.cluster();
        tracing::warn!(cluster = old.0, "abandoning an unfinished attempt to form a cluster");
        self.log = None;
        self.identity.birth = rand::random();
        self.identity.refused.push(old);
        self.set_standing(next).await?;
        self.folder.remove_cluster(old);
        Ok(true)
    }

    /// Stores a new standing durably, and starts Raft if the standing includes a node id.
    async fn set_standing(&mut self, standing: Standing) -> Result<(), RunError> {
        self.identity.standing = standing;
        self.identity.save(&self.folder)?;
        self.shared.book.clear();
        if self.identity.standing.node().is_some() {
            let path = self.folder.log(self.identity.standing.cluster(), self.kind);
            self.log = Some(store::open(self.kind, &path, Arc::clone(&self.on_fatal))?);
            self.start_raft().await?;
        } else {
            self.publish_identity();
        }
        Ok(())
    }

    async fn start_raft(&mut self) -> Result<(), RunError> {
        let (Some(node), Some(log)) = (self.identity.standing.node(), self.log.clone()) else { return Ok(()) };
        let snapshots = Snapshots::open(&self.folder.snapshots(self.identity.standing.cluster()))?;
        undo_interrupted_install(&log, &snapshots, node)?;
        self.vote_floor = log.vote_floor()?;
        let machine = StateMachine::open(snapshots, log.purged()?, log.durability(), Arc::clone(&self.shared.view))?;
        self.shared.learn_from(&self.shared.view.state());
        let config = raft_config(&self.shared);
        let cluster = self.identity.standing.cluster();
        self.shared.peers.identify(CallersOptions { cluster, from: Some(node) });
        self.raft_run += 1;
        let raft = launch(&self.shared, node, config, log, machine)
            .await
            .map_err(|error| RunError::Raft(error.to_string()))?;
        self.raft = Some(raft);
        self.publish_identity();
        Ok(())
    }

    async fn stop_raft(&mut self) {
        let Some(raft) = self.raft.take() else { return };
        self.publish_identity();
        if let Err(error) = raft.shutdown().await {
            tracing::warn!(%error, "Raft did not shut down cleanly");
        }
    }

    /// Publishes the node's current identity and Raft instance to the other tasks.
    fn publish_identity(&self) {
        let standing = &self.identity.standing;
        let has_log = self.log.as_ref().is_some_and(|log| !log.is_empty().unwrap_or(true));
        self.shared.set_me(Me {
            cluster: standing.cluster(),
            node: standing.node(),
            birth: self.identity.birth,
            boot: self.identity.boot,
            starts: self.identity.lineage.starts.clone(),
            registered: matches!(standing, Standing::Registered { .. }) || has_log,
            raft: self.raft.clone(),
            raft_run: self.raft_run,
            vote_floor: self.vote_floor,
            durability: self.log.as_ref().map(LogStore::durability).unwrap_or_default(),
        });
    }

    /// Logs the reason for waiting when it changes, and again every [`LOG_WAIT_EVERY`] attempts.
    fn log_wait(&mut self, wait: Wait) {
        let (last, times) = &mut self.waits;
        *times = if last.as_ref() == Some(&wait) { *times + 1 } else { 0 };
        if times.is_multiple_of(LOG_WAIT_EVERY) {
            match &wait {
                Wait::Founding => {
                    tracing::info!("waiting for the seeds, of which this node is one, to finish forming the cluster")
                }
                Wait::Members(at) => tracing::warn!(
                    ?at,
                    "no member of a formed cluster answers yet at these addresses; start that cluster, or correct RINGHOLD_JOIN"
                ),
                Wait::Seeds(silent) => {
                    tracing::warn!(
                        ?silent,
                        "waiting for seeds that do not respond: a cluster is formed only when all nodes in RINGHOLD_SEEDS are running"
                    );
                }
                Wait::Proposer(seed) => tracing::info!(%seed, "waiting for the seed that forms the cluster"),
                Wait::Split(clusters) => {
                    tracing::error!(
                        ?clusters,
                        "the seeds belong to several clusters; list the nodes of only one in RINGHOLD_SEEDS and RINGHOLD_JOIN"
                    );
                }
            }
        }
        *last = Some(wait);
    }
}

/// Asks all other seeds for their consent. Returns their membership data by address, or `None` unless all of them
/// consent.
async fn collect_consents(shared: &Arc<Shared>, request: &ConsentRequest, me: &str) -> Option<BTreeMap<String, Peer>> {
    let mut calls = JoinSet::new();
    for seed in request.seeds.iter().filter(|seed| *seed != me).cloned() {
        let (caller, request) = (shared.anonymous_peers.to(&seed, Channel::Control, None), request.clone());
        calls.spawn(async move {
            let reply = caller.call_typed::<_, ConsentReply>(Method::Consent, &request, Deadline::after(CONSENT_MAX));
            (seed, reply.await)
        });
    }
    let mut granted = BTreeMap::new();
    let (mut all, mut obstacle) = (true, None);
    while let Some(Ok((seed, reply))) = calls.join_next().await {
        match reply {
            Ok(ConsentReply::Granted { birth, addresses }) => {
                granted.insert(seed, Peer { rpc: addresses.rpc, health: addresses.health, birth });
                continue;
            }
            Ok(ConsentReply::Member { cluster }) => {
                tracing::info!(%seed, cluster = cluster.0, "a seed is a member of a cluster already");
            }
            Ok(ConsentReply::OtherSeeds { seeds }) => {
                let own = &request.seeds;
                tracing::error!(%seed, theirs = ?seeds, ?own, "a seed was started with another list of seeds; RINGHOLD_SEEDS must be the same on all seeds");
                obstacle = Some(diagnosis::describe_mismatch(&seed, &seeds, own));
            }
            Err(error) => tracing::warn!(%seed, %error, "a seed has not yet agreed to form the cluster"),
        }
        all = false;
    }
    *shared.diagnosis.obstacle.lock() = obstacle;
    (all && granted.len() + 1 == request.seeds.len()).then_some(granted)
}

/// Waits until the cluster's feature level is above that of this release.
async fn newer_level(shared: &Shared) {
    // The wait cannot fail, because `shared` holds the sender.
    drop(shared.view.subscribe().wait_for(|state| state.level > FeatureLevel::CURRENT).await);
}

/// Waits until Raft fails, and returns the reason. Never returns if there is no Raft instance.
async fn failure(raft: Option<&Raft>) -> String {
    let Some(raft) = raft else { return std::future::pending().await };
    let mut metrics = raft.metrics();
    loop {
        if let Err(why) = metrics.borrow_and_update().running_state.clone() {
            return why.to_string();
        }
        if metrics.changed().await.is_err() {
            return "raft ended".to_owned();
        }
    }
}
