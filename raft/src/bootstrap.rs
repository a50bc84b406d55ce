//! Decides how a node forms or joins a cluster. The functions here are pure, and `lifecycle` carries out their
//! decisions.
//!
//! ```text
//! pristine ── a member responds ──────────────────────────────→ Register ─→ registered
//!    │
//!    └─ all seeds respond, none is a member, lowest address ──→ AskConsents ─→ all granted ─→ initialize ─→ Form
//! ```
//!
//! One list of seeds can never form two clusters, because forming one needs the durable consent of *every* seed. A seed
//! that was wiped and is cut off gets no consent, and one that reaches the others learns that they are members and
//! joins them.
//!
//! - The seed with the lowest address is the *proposer*. It draws the cluster id once, and makes its own consent
//!   durable before it asks the others. After a crash it continues with the same id, and consents are idempotent.
//! - The cluster id includes a hash of the seed list. If the list is corrected in the meantime, a new id is drawn,
//!   because the same node ids would otherwise be assigned twice.
//! - Raft itself recovers from a crash after `initialize`. Any leader whose state is not formed proposes `Form`, and
//!   the founding membership has all the data for that command.
//! - A consent is superseded only by a later proposal (after the proposer was wiped), and only while this node's log is
//!   empty. The node then draws a new `birth`, the id of its data folder. The old cluster sees it as a different node,
//!   so it cannot vote twice there.
//! - A founding voter's node id, its *seat*, is its position in the sorted list. All other seeds register once the
//!   cluster is formed.

use ringhold_model::{
    ClusterId, NodeId,
    wire::{AnnounceReply, ConsentReply, ConsentRequest, Fault},
};
use tokio::sync::oneshot;
use xxhash_rust::xxh3::xxh3_64;

use crate::{
    identity::{Identity, Standing},
    options::Formation,
};

/// The number of low bits of a cluster id that hold the hash of its seed list.
const LIST_BITS: u32 = 24;

/// A seed's consent request, queued for the lifecycle task, which owns the identity.
pub(crate) struct ConsentCall {
    pub(crate) request: ConsentRequest,
    pub(crate) done: oneshot::Sender<Result<ConsentReply, Fault>>,
}

/// The next step towards forming or joining a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// Ask the running cluster for a node id.
    Register {
        cluster: ClusterId,
        /// The addresses of the members that have responded.
        through: Vec<String>,
    },
    /// Ask all seeds for their consent to form a cluster. The list is sorted, and includes this node.
    AskConsents { seeds: Vec<String> },
    /// Wait for the given reason, and then retry.
    Wait(Wait),
}

/// The reason why a node is waiting to form or join a cluster. It is logged and shown to operators.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Wait {
    /// This node is a founding voter, and waits to receive the first log entries.
    Founding,
    /// No member of a formed cluster responds at these join addresses.
    Members(Vec<String>),
    /// These seeds do not respond, and a cluster forms only when all seeds do.
    Seeds(Vec<String>),
    /// The seed at this address is the proposer, and has yet to form the cluster.
    Proposer(String),
    /// The responses come from several clusters. An operator must correct the addresses.
    Split(Vec<ClusterId>),
}

/// Each address's response to an announcement, or `None` if it did not respond.
pub(crate) type Responses = [(String, Option<AnnounceReply>)];

/// Returns the next step of a node that is not a member of any cluster yet.
pub(crate) fn next_step(standing: &Standing, me: &str, formation: &Formation, responses: &Responses) -> Step {
    let members = members(responses);
    match members.as_slice() {
        [] => without_members(me, formation, responses),
        [(cluster, through)] => match standing {
            Standing::Consented { cluster: promised, seat: Some(_) } if promised == cluster => {
                Step::Wait(Wait::Founding)
            }
            _ => Step::Register { cluster: *cluster, through: through.clone() },
        },
        several => Step::Wait(Wait::Split(several.iter().map(|(cluster, _)| *cluster).collect())),
    }
}

fn without_members(me: &str, formation: &Formation, responses: &Responses) -> Step {
    let seeds = match formation {
        Formation::Join(addresses) => return Step::Wait(Wait::Members(addresses.clone())),
        Formation::Alone => return Step::AskConsents { seeds: vec![me.to_owned()] },
        Formation::Seeds(seeds) => sorted(seeds),
    };
    if let Some(proposer) = seeds.first().filter(|lowest| *lowest != me) {
        return Step::Wait(Wait::Proposer(proposer.clone()));
    }
    let has_responded = |seed: &String| responses.iter().any(|(address, reply)| address == seed && reply.is_some());
    let silent: Vec<_> = seeds.iter().filter(|seed| *seed != me && !has_responded(seed)).cloned().collect();
    if silent.is_empty() { Step::AskConsents { seeds } } else { Step::Wait(Wait::Seeds(silent)) }
}

/// Returns the addresses of the members that have responded, grouped by cluster.
fn members(responses: &Responses) -> Vec<(ClusterId, Vec<String>)> {
    let mut members: Vec<(ClusterId, Vec<String>)> = Vec::new();
    for (address, reply) in responses {
        let Some(reply) = reply.as_ref().filter(|reply| reply.cluster != ClusterId(0)) else { continue };
        match members.iter_mut().find(|(cluster, _)| *cluster == reply.cluster) {
            Some((_, through)) => through.push(address.clone()),
            None => members.push((reply.cluster, vec![address.clone()])),
        }
    }
    members
}

/// A seed's decision on a consent request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ConsentDecision {
    /// Grant the consent, which was already given before. Nothing has to be stored.
    AlreadyGranted,
    /// Store this new standing durably, and then grant the consent.
    Grant(Standing),
    /// Abandon the cluster that this node consented to before, and then proceed as for `Grant`.
    Supersede(Standing),
    /// Refuse, because this node is already a member of the given cluster.
    Member(ClusterId),
    /// Refuse, because this node was started with a different seed list, which is enclosed.
    OtherSeeds(Vec<String>),
    /// Refuse, because this node has abandoned that cluster.
    GivenUp,
}

/// Decides on a consent request. `is_member` is true if this node has registered with a cluster, or its log holds an
/// entry.
pub(crate) fn on_consent(
    identity: &Identity,
    is_member: bool,
    me: &str,
    formation: &Formation,
    request: &ConsentRequest,
) -> ConsentDecision {
    let standing = &identity.standing;
    if is_member {
        return ConsentDecision::Member(standing.cluster());
    }
    let own = match formation {
        Formation::Seeds(seeds) => sorted(seeds),
        Formation::Alone => vec![me.to_owned()],
        Formation::Join(_) => Vec::new(),
    };
    if own != request.seeds {
        return ConsentDecision::OtherSeeds(own);
    }
    if identity.refused.contains(&request.cluster) {
        return ConsentDecision::GivenUp;
    }
    let consented = Standing::Consented { cluster: request.cluster, seat: seat_of(me, &own) };
    match standing {
        Standing::Pristine => ConsentDecision::Grant(consented),
        _ if *standing == consented => ConsentDecision::AlreadyGranted,
        // This node has already consented to this cluster, but under another seed list that gave it a different node id
        // or none. Refuse, so that it never has two identities in one cluster.
        _ if standing.cluster() == request.cluster => ConsentDecision::GivenUp,
        _ => ConsentDecision::Supersede(consented),
    }
}

/// Builds the id of a new cluster from a random number and the hash of its sorted seed list.
pub(crate) fn draw_cluster(random: u64, seeds: &[String]) -> ClusterId {
    ClusterId((random << LIST_BITS).max(1 << LIST_BITS) | seed_list_hash(seeds))
}

/// Returns whether the cluster id was drawn for this sorted seed list.
pub(crate) fn was_drawn_for(cluster: ClusterId, seeds: &[String]) -> bool {
    cluster.0 >> LIST_BITS != 0 && cluster.0 & ((1 << LIST_BITS) - 1) == seed_list_hash(seeds)
}

fn seed_list_hash(seeds: &[String]) -> u64 {
    xxh3_64(seeds.join(" ").as_bytes()) & ((1 << LIST_BITS) - 1)
}

/// Returns the founding voters, which are the first seeds of the sorted list: one of 1 or 2 seeds, three of 3 or 4, and
/// otherwise five.
pub(crate) fn founders(seeds: &[String]) -> &[String] {
    let voters = match seeds.len() {
        0..=2 => 1,
        3..=4 => 3,
        _ => 5,
    };
    &seeds[..voters.min(seeds.len())]
}

/// Returns the node id of the seed `me` if it is a founding voter.
pub(crate) fn seat_of(me: &str, seeds: &[String]) -> Option<NodeId> {
    let at = founders(seeds).iter().position(|seed| seed == me)?;
    Some(NodeId(at as u64 + 1))
}

/// Returns the seed list sorted and without duplicates, so that all seeds agree on its order.
pub(crate) fn sorted(seeds: &[String]) -> Vec<String> {
    let mut seeds = seeds.to_vec();
    seeds.sort();
    seeds.dedup();
    seeds
}

#[cfg(test)]
mod tests {
    use super::*;

    const X: ClusterId = ClusterId(10);
    const Y: ClusterId = ClusterId(20);

    fn list(names: &str) -> Vec<String> {
        names.split_whitespace().map(str::to_owned).collect()
    }

    fn seeds(names: &str) -> Formation {
        Formation::Seeds(list(names))
    }

    /// Parses responses: `a:0` responds and is not a member, `b:10` is a member of cluster 10, and `c` does not
    /// respond.
    fn responses(text: &str) -> Vec<(String, Option<AnnounceReply>)> {
        let response = |word: &str| match word.split_once(':') {
            None => (word.to_owned(), None),
            Some((name, cluster)) => {
                let cluster = ClusterId(cluster.parse().unwrap());
                let reply = AnnounceReply { cluster, node: None, leader: None, book: Vec::new() };
                (name.to_owned(), Some(reply))
            }
        };
        text.split_whitespace().map(response).collect()
    }

    fn consented(cluster: ClusterId, seat: Option<u64>) -> Standing {
        Standing::Consented { cluster, seat: seat.map(NodeId) }
    }

    #[test]
    fn the_way_into_a_cluster() {
        let register = |cluster, through: &str| Step::Register { cluster, through: list(through) };
        let ask = |names: &str| Step::AskConsents { seeds: list(names) };
        let pristine = Standing::Pristine;
        let table = [
            ("alone", &pristine, "a", Formation::Alone, "", ask("a")),
            ("a list of one", &pristine, "a", seeds("a"), "", ask("a")),
            ("the lowest asks", &pristine, "a", seeds("c b a"), "b:0 c:0", ask("a b c")),
            ("only the lowest asks", &pristine, "b", seeds("a b c"), "a:0 c:0", Step::Wait(Wait::Proposer("a".into()))),
            ("all must answer", &pristine, "a", seeds("a b c"), "b:0 c", Step::Wait(Wait::Seeds(list("c")))),
            ("wiped and cut off", &pristine, "a", seeds("a b c"), "b c", Step::Wait(Wait::Seeds(list("b c")))),
            ("wiped, one is reached", &pristine, "a", seeds("a b c"), "b c:10", register(X, "c")),
            ("a draft goes on", &consented(X, Some(1)), "a", seeds("a b"), "b:0", ask("a b")),
            ("a founder waits", &consented(X, Some(2)), "b", seeds("a b c"), "a:10", Step::Wait(Wait::Founding)),
            ("no seat, so it registers", &consented(X, None), "d", seeds("a b c d"), "a:10 b", register(X, "a")),
            ("another cluster formed", &consented(Y, Some(2)), "b", seeds("a b c"), "a:10", register(X, "a")),
            ("join", &pristine, "j", Formation::Join(list("a b")), "a b:10", register(X, "b")),
            ("nobody to join", &pristine, "j", Formation::Join(list("a")), "a:0", Step::Wait(Wait::Members(list("a")))),
            ("two clusters", &pristine, "c", seeds("a b c"), "a:10 b:20", Step::Wait(Wait::Split(vec![X, Y]))),
        ];
        for (name, standing, me, formation, heard, expected) in table {
            assert_eq!(next_step(standing, me, &formation, &responses(heard)), expected, "{name}");
        }
    }

    #[test]
    fn what_a_request_for_consent_does() {
        let identity = |standing: Standing| Identity {
            lineage: Default::default(),
            birth: 1,
            boot: 1,
            store: String::new(),
            standing,
            refused: vec![ClusterId(5)],
        };
        let three = seeds("c a b");
        let table = [
            ("first", Standing::Pristine, false, X, "a b c", ConsentDecision::Grant(consented(X, Some(2)))),
            ("again", consented(X, Some(2)), false, X, "a b c", ConsentDecision::AlreadyGranted),
            ("again for another seat", consented(X, Some(1)), false, X, "a b c", ConsentDecision::GivenUp),
            ("superseded", consented(X, Some(2)), false, Y, "a b c", ConsentDecision::Supersede(consented(Y, Some(2)))),
            ("given up", consented(X, Some(2)), false, ClusterId(5), "a b c", ConsentDecision::GivenUp),
            ("its log holds an entry", consented(X, Some(2)), true, Y, "a b c", ConsentDecision::Member(X)),
            ("other list", Standing::Pristine, false, X, "a b", ConsentDecision::OtherSeeds(list("a b c"))),
        ];
        for (name, standing, is_member, cluster, names, expected) in table {
            let request = ConsentRequest { cluster, seeds: list(names), birth: 9 };
            assert_eq!(on_consent(&identity(standing), is_member, "b", &three, &request), expected, "{name}");
        }
        let request = ConsentRequest { cluster: X, seeds: list("a b c"), birth: 9 };
        let joining = Formation::Join(list("a"));
        let verdict = on_consent(&identity(Standing::Pristine), false, "b", &joining, &request);
        assert_eq!(verdict, ConsentDecision::OtherSeeds(Vec::new()));
    }

    #[test]
    fn an_id_tells_the_list_that_it_was_drawn_for() {
        for random in [0, 1, u64::MAX] {
            let id = draw_cluster(random, &list("a b c"));
            assert!(
                was_drawn_for(id, &list("a b c"))
                    && !was_drawn_for(id, &list("b c"))
                    && !was_drawn_for(id, &list("a b c d"))
            );
        }
        assert!(
            !was_drawn_for(ClusterId(0), &list("a b c"))
                && !was_drawn_for(ClusterId(seed_list_hash(&list("a"))), &list("a"))
        );
    }

    #[test]
    fn founders_are_one_three_or_five_and_take_their_place_as_id() {
        for (count, voters) in [(1, 1), (2, 1), (3, 3), (4, 3), (5, 5), (9, 5)] {
            let seeds: Vec<_> = (0..count).map(|n| format!("s{n}")).collect();
            assert_eq!(founders(&seeds).len(), voters, "{count} seeds");
            assert_eq!(seat_of(&format!("s{}", voters - 1), &seeds), Some(NodeId(voters as u64)));
            assert_eq!(seat_of(&format!("s{voters}"), &seeds), None);
        }
    }
}
