//! Tests of the cache's front-end interface against scripted mock nodes.

use std::{net::IpAddr, sync::Arc, time::Duration};

use ringhold_model::{
    FeatureLevel, KeyId, NamespaceId,
    cluster::{AccessKey, ClusterState, KeySecret, Plan, Scopes},
    wire::{Action, Condition, Conflict, Fault, Message, Method, PointResult, ProgressReply, PublishReply, encode},
};

use super::{
    Admission, Authentication, Cache, Call, Caller, Failure, One, Operations, Outcome, OwnedOutcome, Reads, Reason,
    Request, copy_outcome,
    dispatch::mock_cluster::{Answer, Asked, MockCluster, NODES, SPACE, alike, each, get, soon, succeed, success},
    hash, id_text,
};

const HERE: IpAddr = IpAddr::V4(std::net::Ipv4Addr::LOCALHOST);

fn cache(mock: &MockCluster, authentication: Option<&Authentication>) -> Cache {
    Cache { admission: Arc::new(Admission::new(authentication, 0, Duration::ZERO)), ..mock.cache() }
}

async fn run(cache: &Cache, caller: &Caller, namespace: &str, ops: &dyn Operations) -> Vec<(usize, OwnedOutcome)> {
    let mut outcomes = Vec::new();
    let call = Call { caller, namespace, reads: Reads::Fresh, deadline: soon() };
    let mut on_outcome = |at: usize, outcome: Outcome<'_>| outcomes.push((at, copy_outcome(&outcome)));
    cache.run(call, &Request::new(ops), &mut on_outcome).await.expect("there is a way to the cluster");
    outcomes
}

/// Scripts all nodes to report that they hold a lease and have the applied index `index`. The function `point` responds
/// to all other calls.
fn script(mock: &MockCluster, index: u64, point: fn(&Asked) -> Answer) {
    for node in 1..=NODES {
        mock.script(node, move |asked| match asked.method {
            Method::Progress => {
                let progress = ProgressReply { view: index, has_lease: true, ..ProgressReply::default() };
                Answer::Now(encode(&progress).expect("plain data is written"))
            }
            _ => point(asked),
        });
    }
}

#[tokio::test(start_paused = true)]
async fn keys_that_are_not_the_callers_fail_alone_and_in_their_place() {
    let (id, mut state) = (KeyId(7), alike(9, 3, &[1]));
    let text = format!("rh_{}_secret", id_text(id));
    let key = AccessKey {
        scopes: Scopes { read: true, ..Scopes::default() },
        patterns: vec!["0-*".into()],
        secrets: vec![KeySecret { hash: hash(&text), ends_at_ms: None }],
        ..AccessKey::default()
    };
    (state.keys_changed_at, state.keys) = (1, [(id, key)].into());
    let mock = MockCluster::start(state);
    let cache = cache(&mock, Some(&Authentication::default()));
    let caller = cache.identify(Some(&text), HERE).await;
    let outcomes = run(&cache, &caller, "default", &&[get(1), get(0), get(2), get(0), get(3)][..]).await;
    assert!(outcomes.iter().map(|(at, _)| *at).eq(0..5));
    let is_forbidden =
        |outcome: &OwnedOutcome| matches!(outcome, OwnedOutcome::Failed(Failure { reason: Reason::Forbidden(_), .. }));
    assert_eq!(
        outcomes.iter().map(|(_, outcome)| is_forbidden(outcome)).collect::<Vec<_>>(),
        [true, false, true, false, true]
    );
    assert_eq!(mock.asked(1, Method::Point)[0].point().ops.len(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_namespace_that_nobody_has_written_to_holds_nothing() {
    let mock = MockCluster::start(alike(9, 3, &[1]));
    script(&mock, 9, succeed);
    let delete = |when| Action::Delete { n: 0, when };
    let ops = [Action::Get, delete(Vec::new()), delete(vec![Condition::Present])];
    let ops = ops.map(|action| One { key: "a", backend: None, action });
    let outcomes = run(&cache(&mock, None), &Caller::anyone(HERE), "other", &&ops[..]).await;
    let unmet = Conflict::Unmet { at: 0, version: None };
    assert_eq!(
        outcomes,
        [(0, OwnedOutcome::Miss), (1, OwnedOutcome::Deleted { found: false }), (2, OwnedOutcome::Conflict(unmet))]
    );
    assert_eq!(mock.points(1), 0);
}

#[tokio::test(start_paused = true)]
async fn operations_on_a_removed_namespace_are_retried_in_its_successor() {
    const NEXT: NamespaceId = NamespaceId(12);
    fn renamed(mut state: ClusterState) -> ClusterState {
        let namespace = state.namespaces.remove(&SPACE.0).expect("it is there");
        state.namespaces.insert(NEXT, namespace);
        state
    }
    let mock = MockCluster::start(alike(9, 3, &[1]));
    script(&mock, 12, |asked| {
        let is_next = asked.point().namespace == NEXT;
        Answer::Now(each(asked, |op| if is_next { success(op) } else { PointResult::Failed(Fault::UnknownNamespace) }))
    });
    let (cache, caller, ops) = (cache(&mock, None), Caller::anyone(HERE), [get(0), get(1)]);
    let news = async {
        tokio::time::sleep(Duration::from_millis(50)).await;
        mock.view.offer(renamed(alike(12, 3, &[1])));
    };
    let ops = &ops[..];
    let (outcomes, ()) = tokio::join!(run(&cache, &caller, "default", &ops), news);
    assert!(matches!(&outcomes[..], [(0, OwnedOutcome::Hit(_)), (1, OwnedOutcome::Hit(_))]), "{outcomes:?}");
    assert_eq!(mock.points(1), 2);
}

#[tokio::test(start_paused = true)]
async fn a_throttled_publish_is_retried_without_asking_the_leader() {
    let mock = MockCluster::start(alike(9, 3, &[1]));
    for node in 1..=NODES {
        let mut refusals = if node == 1 { 5 } else { 0 };
        mock.script(node, move |asked| match asked.method {
            Method::PubSub if refusals > 0 => {
                refusals -= 1;
                Answer::Fault(Fault::Busy)
            }
            Method::PubSub => Answer::Now(encode(&PublishReply { view: 9, receivers: Some(1) }).unwrap()),
            _ => Answer::Never,
        });
    }
    let message = Message { namespace: "default".into(), channel: b"news"[..].into(), payload: b"hello"[..].into() };
    assert_eq!(mock.cache().publish(vec![message], soon()).await.ok(), Some(vec![NODES]));
    assert_eq!([1, 2].map(|node| mock.asked(node, Method::PubSub).len()), [6, 1]);
    assert!((1..=NODES).all(|node| mock.asked(node, Method::Leases).is_empty()));
}

#[tokio::test(start_paused = true)]
async fn a_namespace_is_looked_up_once_a_new_cluster_has_its_level_or_its_plan() {
    let at_level = |applied, level, plan| {
        let mut state = alike(applied, 3, &[1]);
        (state.level, state.plan) = (level, plan);
        state
    };
    let plan = Plan { id: 1, owners: Vec::new(), absent: Default::default() };
    for open in [at_level(10, FeatureLevel::CURRENT, None), at_level(10, FeatureLevel::V7, Some(plan))] {
        let mock = MockCluster::start(at_level(9, FeatureLevel::V7, None));
        let cache = mock.cache();
        assert_eq!(cache.find_namespace("default", soon()).await.unwrap_err().reason, Reason::NoView);
        let (found, _) = tokio::join!(biased; cache.find_namespace("default", soon()), async { mock.view.offer(open) });
        assert_eq!(found.unwrap(), Some(SPACE.0));
    }
}
