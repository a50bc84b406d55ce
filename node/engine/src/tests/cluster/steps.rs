//! The random events of a simulation run.

use ringhold_model::{
    Epoch, Generation, NodeId, RangeId,
    cluster::{Change, Command, Member, Move, RangeRecord, Reply, Restart, SettingsPatch},
    wire::{RemoveRequest, ScanContent, ScanRequest, Selection},
};

use super::{
    client::Clearing,
    history::{Operation, Response},
    log::{NODES, id},
    requests::{number_in, poll},
    world::{Focus, Kind, World},
};
use crate::{GatherLimits, MembershipProposal, Page, WalkLimits};

/// The number of steps in one run.
const STEPS: usize = 500;

impl World {
    pub(super) fn run(&mut self) {
        for _ in 0..STEPS {
            self.step += 1;
            self.one_step();
            if self.has_disks && self.rng.one_in(3) {
                let at = self.rng.below(NODES);
                self.use_disk(at, true);
            }
            if self.rng.one_in(3) {
                self.receive_responses();
            }
            self.check_limits();
        }
    }

    fn one_step(&mut self) {
        match self.rng.below(100) {
            0..=21 => self.start_operation(),
            22..=66 => self.network(),
            67..=72 => self.apply_newer_state(),
            73..=75 => self.nodes[self.rng.below(NODES)].engine.nudge(),
            76..=79 => self.lease(),
            80..=87 => self.change(),
            88..=89 => self.focus(),
            90..=92 => self.time(),
            93 => self.time_out(),
            94 => self.scan(),
            95 if self.rng.one_in(2) => self.remove(),
            _ => self.clear(),
        }
    }

    fn any_pair(&mut self) -> (usize, usize) {
        if let Some(focus) = self.focused
            && !self.rng.one_in(3)
        {
            self.focused = (focus.left > 0).then(|| Focus { left: focus.left - 1, ..focus });
            return focus.pair;
        }
        let pairs: Vec<_> = Self::pairs().collect();
        pairs[self.rng.below(pairs.len())]
    }

    /// Directs most traffic to two members of one range for a while, so that long sequences such as a takeover or a
    /// fill can complete.
    fn focus(&mut self) {
        let before = self.log.now().clone();
        let range = self.rng.below(before.ranges.len());
        let Some(primary) = before.ranges[range].primary else { return };
        let from = primary.0 as usize - 1;
        let to = (from + 1 + self.rng.below(NODES - 1)) % NODES;
        match self.rng.below(4) {
            0 => self.fail_over(from),
            1 => {
                let epoch = before.ranges[range].epoch;
                let moves = vec![Move { range: RangeId(range as u16), epoch, to: id(to) }];
                drop(self.log.propose(Command::AddPending { moves }));
            }
            2 => {
                self.apply_proposals(from);
                if self.rng.one_in(2) {
                    self.fail_over(from);
                }
            }
            _ => {}
        }
        self.note_resets(&before);
        let newest = self.log.now().applied;
        for at in 0..NODES {
            if !self.rng.one_in(4) {
                self.apply_state(at, newest);
                self.grant(at);
            }
        }
        self.focused = Some(Focus { range, pair: (from, to), left: 20 + self.rng.below(40) });
    }

    /// Ends a node's lease. The node is then either marked as down or stays an unreachable member (rule L9).
    fn fail_over(&mut self, at: usize) {
        self.nodes[at].set_lease(false);
        if self.rng.one_in(2) { self.take_out(at) } else { self.relieve(at) }
    }

    fn network(&mut self) {
        let pair = self.any_pair();
        match self.rng.below(40) {
            0 => self.lose(pair),
            1..=2 => self.deliver_stray(pair),
            3..=12 => {
                let bytes_max = if self.rng.one_in(4) { 1 } else { 4_096 };
                let fill_bytes_max = if self.rng.one_in(4) { 0 } else { 1 << 20 };
                let tells = self.rng.one_in(2);
                self.send(pair, GatherLimits { bytes_max, fill_bytes_max, tells });
            }
            13..=25 => {
                self.deliver(pair, false);
            }
            _ => {
                self.deliver_response(pair);
            }
        }
    }

    fn apply_newer_state(&mut self) {
        let at = self.rng.below(NODES);
        let (applied_index, newest) = (self.nodes[at].applied_index(), self.log.now().applied);
        if newest > applied_index {
            let ahead = self.rng.below((newest - applied_index) as usize) as u64 + 1;
            self.apply_state(at, applied_index + ahead);
        }
    }

    fn lease(&mut self) {
        let at = self.rng.below(NODES);
        if self.rng.one_in(4) {
            self.nodes[at].set_lease(false)
        } else {
            self.grant(at)
        }
        self.trace(|| format!("node {} has a lease: {}", id(at), self.nodes[at].has_lease()));
    }

    fn time(&mut self) {
        self.mono_ms += self.rng.below(60) as u64;
        let at = self.rng.below(NODES);
        self.nodes[at].engine.step(self.now());
        self.nodes[at].engine.finish_switches();
    }

    /// Proposes a random change to the cluster, as the Raft leader, a primary or a stopping node would.
    fn change(&mut self) {
        let before = self.log.now().clone();
        let range = self.rng.below(before.ranges.len());
        let record = before.ranges[range].clone();
        let to = id(self.rng.below(NODES));
        let place = (RangeId(range as u16), record.epoch);
        let moves = vec![Move { range: place.0, epoch: place.1, to }];
        match self.rng.below(24) {
            0 => drop(self.log.propose(Command::Handover { moves })),
            1..=6 => drop(self.log.propose(Command::AddPending { moves })),
            7 => self.cancel(place, &record),
            8..=13 => {
                let at = self.rng.below(NODES);
                self.apply_proposals(at);
            }
            14..=15 => self.node_down(),
            16 => self.reset(place, &record, to),
            17 if self.rng.one_in(4) => self.restart(to.0 as usize - 1),
            18 => self.retire(to.0 as usize - 1),
            19..=20 => self.replan(),
            21 if self.kind == Kind::Plain && self.rng.one_in(3) => {
                let min = if self.rng.one_in(3) { 2 } else { 1 };
                let patch = SettingsPatch {
                    min_in_sync: Some(min),
                    moves_paused: Some(self.rng.one_in(4)),
                    ..SettingsPatch::default()
                };
                let _ = self.log.propose(Command::PatchSettings { patch });
            }
            22..=23 => self.exclude(),
            _ => {}
        }
        self.note_resets(&before);
    }

    fn cancel(&mut self, (range, epoch): (RangeId, Epoch), record: &RangeRecord) {
        if let Some(member) = record.pending {
            drop(self.log.propose(Command::CancelPending { changes: vec![Change { range, epoch, member }] }));
        }
    }

    pub(super) fn apply_proposals(&mut self, at: usize) {
        for proposal in self.nodes[at].engine.proposals(8) {
            let command = match proposal {
                MembershipProposal::Promote(change) => Command::Promote { changes: vec![change] },
                MembershipProposal::Removed(change) => Command::Removed { changes: vec![change] },
            };
            drop(self.log.propose(command));
        }
    }

    /// Picks a node, possibly ends its lease, and marks it as down if it has none.
    fn node_down(&mut self) {
        let at = self.rng.below(NODES);
        self.nodes[at].set_lease(self.nodes[at].has_lease() && self.rng.one_in(2));
        if !self.nodes[at].has_lease() {
            self.take_out(at);
        }
    }

    fn take_out(&mut self, at: usize) {
        let alive = self.nodes.iter().enumerate().filter(|(_, node)| node.has_lease());
        let alive = alive.map(|(at, node)| (id(at), node.incarnation)).collect();
        let incarnation = self.nodes[at].incarnation;
        drop(self.log.propose(Command::NodeDown { node: id(at), incarnation, alive }));
    }

    /// Resets a range, but only if none of its in-sync members has a lease (rule C6).
    fn reset(&mut self, (range, epoch): (RangeId, Epoch), record: &RangeRecord, to: NodeId) {
        let lives = |member: &Member| self.nodes[member.node.0 as usize - 1].has_lease();
        if !record.in_sync.iter().any(lives) {
            drop(self.log.propose(Command::Reset {
                restarts: vec![Restart { range, epoch, to, members: record.in_sync.clone() }],
            }));
        }
    }

    /// Retires a node's replicas, as at shutdown. Half of the time, the node then fails to propose their removal from
    /// the layout.
    fn retire(&mut self, at: usize) {
        let changes = self.nodes[at].engine.retire_copies(|_| true);
        if self.rng.one_in(2) {
            drop(self.log.propose(Command::Removed { changes }));
        }
    }

    fn replan(&mut self) {
        let copies = 1 + self.rng.below(NODES);
        let shift = self.rng.below(NODES);
        self.log.plan(|range| (0..copies).map(|copy| id((range + copy + shift) % NODES)).collect());
    }

    /// Advances the clear in progress by one step, or starts a new one (rule O1).
    pub(super) fn clear(&mut self) {
        let namespaces = self.log.namespaces();
        let Some(clearing) = &self.clearing else {
            if !self.rng.one_in(3) {
                return;
            }
            let namespace = self.rng.below(2);
            let silence = Command::Silence { namespace: namespaces[namespace], backend: Self::backend() };
            let Ok(Reply::Silenced(since)) = self.log.propose(silence) else { return };
            let barrier = self.log.now().applied;
            self.clearing = Some(Clearing { namespace, invoked_at: self.step, barrier, is_cleared: false, since });
            return;
        };
        let is_applied = |node: &super::world::Node| !node.has_lease() || node.applied_index() >= clearing.barrier;
        if !self.nodes.iter().all(is_applied) {
            return;
        }
        let (namespace, backend) = (namespaces[clearing.namespace], Self::backend());
        if !clearing.is_cleared {
            let outcome = self.log.propose(Command::Clear { namespace, backend });
            assert_eq!(outcome, Ok(Reply::Cleared(Generation(self.log.now().applied))));
            let barrier = self.log.now().applied;
            self.clearing = self.clearing.take().map(|clearing| Clearing { barrier, is_cleared: true, ..clearing });
            return;
        }
        let since = clearing.since;
        let Some(Clearing { namespace: which, invoked_at, .. }) = self.clearing.take() else { return };
        for key in 0..self.clients.keys.len() {
            if self.clients.keys[key].namespace == which {
                self.clients.note(key, Operation::Wipe, invoked_at, Some((Response::Done, self.step)));
            }
        }
        drop(self.log.propose(Command::EndSilence { namespace, backend, since }));
    }

    pub(super) fn selection(&mut self, node: usize, namespace: usize) -> Selection<'static> {
        let state = self.log.at(self.nodes[node].applied_index());
        Selection {
            view: state.applied,
            namespace: self.log.namespaces()[namespace],
            backend: Self::backend(),
            ranges: Self::ranges(state),
            pattern: Some("*"),
        }
    }

    /// Scans a namespace, which counts as a read of every key in the covered ranges. The scan is abandoned if its
    /// commit takes too long.
    fn scan(&mut self) {
        let (node, namespace) = (self.rng.below(NODES), self.rng.below(2));
        let invoked_at = self.step;
        let request = ScanRequest {
            selection: self.selection(node, namespace),
            from_hash: 0,
            records_max: 1_000,
            bytes_max: u32::MAX,
            content: ScanContent::Full,
        };
        // The scan fails on a restarted node that has not applied a cluster state yet.
        let Ok(mut page) = self.nodes[node].engine.scan(&request, None, self.now(), &|| false) else { return };
        page.items = page.items.into_iter().map(|item| self.whole_item(node, item)).collect();
        for _ in 0..30 {
            let mut commit = page.commit.take();
            let is_ready = poll(&mut commit, &mut |outcome| page.settle(&outcome, self.log.range_bits));
            page.commit = commit;
            if is_ready {
                return self.note_page(namespace, invoked_at, &page);
            }
            self.step += 1;
            self.network();
        }
    }

    fn note_page(&mut self, namespace: usize, invoked_at: u64, page: &Page) {
        for key in 0..self.clients.keys.len() {
            let asked = &self.clients.keys[key];
            if asked.namespace == namespace && page.done.contains(&RangeId(asked.range as u16)) {
                let item = page.items.iter().find(|item| item.block.key() == asked.name);
                let value = item.map(number_in);
                self.clients.note(key, Operation::Get, invoked_at, Some((Response::Value(value), self.step)));
            }
        }
    }

    /// Removes a namespace's keys, either all or those with a tag, from the ranges that one node serves.
    fn remove(&mut self) {
        let (node, namespace) = (self.rng.below(NODES), self.rng.below(2));
        let invoked_at = self.step;
        let by_tag = self.rng.one_in(3);
        let mut selection = self.selection(node, namespace);
        if by_tag {
            selection.pattern = None;
        }
        let served: Vec<usize> = (0..selection.ranges.len()).filter(|range| self.may_order(node, *range)).collect();
        let request = RemoveRequest { selection, tags: if by_tag { vec!["red"] } else { vec![] } };
        let Ok(mut removal) = self.nodes[node].engine.remove(None, &request, self.now(), WalkLimits::whole(&|| false))
        else {
            return;
        };
        let keys: Vec<usize> = (0..self.clients.keys.len())
            .filter(|key| self.clients.keys[*key].namespace == namespace)
            .filter(|key| served.contains(&self.clients.keys[*key].range))
            .collect();
        let events: Vec<usize> =
            keys.iter().map(|key| self.clients.note(*key, Operation::Wipe, invoked_at, None)).collect();
        for _ in 0..30 {
            let mut commit = removal.commit.take();
            let is_ready = poll(&mut commit, &mut |outcome| removal.settle(&outcome));
            removal.commit = commit;
            if is_ready {
                break;
            }
            self.step += 1;
            self.network();
        }
        if removal.commit.is_some() || by_tag {
            // Leave the wipes in the keys' histories with an unknown outcome. Either the commit is still pending, or
            // the removal was by tag and the histories do not record which keys had the tag.
            return;
        }
        for (key, event) in keys.into_iter().zip(events) {
            let key = &mut self.clients.keys[key];
            if removal.done.contains(&RangeId(key.range as u16))
                && let Some(event) = &mut key.events[event]
            {
                event.response = Some((Response::Done, self.step));
            }
        }
    }
}
