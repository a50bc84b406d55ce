//! The cache in front of scripted nodes, as a front uses it.

use std::{net::IpAddr, sync::Arc, time::Duration};

use ringhold_model::{
    FeatureLevel, KeyId, NamespaceId,
    cluster::{AccessKey, ClusterState, KeySecret, Scopes},
    wire::{Action, Condition, Conflict, Fault, Message, Method, PointResult, ProgressReply, PublishReply, encode},
};

use super::{
    Admission, Authentication, Cache, Call, Caller, Failure, Held, One, Operations, Outcome, Reads, Reason,
    dispatch::twin::{Answer, Asked, NODES, SPACE, Twin, alike, each, get, soon, succeed, success},
    hash, held, id_text,
};

const HERE: IpAddr = IpAddr::V4(std::net::Ipv4Addr::LOCALHOST);

fn cache(twin: &Twin, authentication: Option<&Authentication>) -> Cache {
    Cache { admission: Arc::new(Admission::new(authentication, 0, Duration::ZERO)), ..twin.cache() }
}

async fn run(cache: &Cache, caller: &Caller, namespace: &str, ops: &dyn Operations) -> Vec<(usize, Held)> {
    let mut told = Vec::new();
    let call = Call { caller, namespace, reads: Reads::Fresh, deadline: soon() };
    let mut tell = |at: usize, outcome: Outcome<'_>| told.push((at, held(&outcome)));
    cache.run(call, ops, &mut tell).await.expect("there is a way to the cluster");
    told
}

/// Nodes that serve by a state of this index, which `point` answers operations with.
fn script(twin: &Twin, index: u64, point: fn(&Asked) -> Answer) {
    for node in 1..=NODES {
        twin.script(node, move |asked| match asked.method {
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
    let twin = Twin::start(state);
    let cache = cache(&twin, Some(&Authentication::default()));
    let caller = cache.identify(Some(&text), HERE).await;
    let told = run(&cache, &caller, "default", &&[get(1), get(0), get(2), get(0), get(3)][..]).await;
    assert!(told.iter().map(|(at, _)| *at).eq(0..5));
    let is_closed = |outcome: &Held| matches!(outcome, Held::Failed(Failure { reason: Reason::Forbidden(_), .. }));
    assert_eq!(
        told.iter().map(|(_, outcome)| is_closed(outcome)).collect::<Vec<_>>(),
        [true, false, true, false, true]
    );
    assert_eq!(twin.asked(1, Method::Point)[0].point().ops.len(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_namespace_that_nobody_has_written_to_holds_nothing() {
    let twin = Twin::start(alike(9, 3, &[1]));
    script(&twin, 9, succeed);
    let delete = |when| Action::Delete { n: 0, when };
    let ops = [Action::Get, delete(Vec::new()), delete(vec![Condition::Present])];
    let ops = ops.map(|action| One { key: "a", backend: None, action });
    let told = run(&cache(&twin, None), &Caller::anyone(HERE), "other", &&ops[..]).await;
    let unmet = Conflict::Unmet { at: 0, version: None };
    assert_eq!(told, [(0, Held::Miss), (1, Held::Deleted { found: false }), (2, Held::Conflict(unmet))]);
    assert_eq!(twin.points(1), 0);
}

#[tokio::test(start_paused = true)]
async fn what_the_owners_refuse_for_a_removed_namespace_is_done_in_the_next_one_of_its_name() {
    const NEXT: NamespaceId = NamespaceId(12);
    fn renamed(mut state: ClusterState) -> ClusterState {
        let namespace = state.namespaces.remove(&SPACE.0).expect("it is there");
        state.namespaces.insert(NEXT, namespace);
        state
    }
    let twin = Twin::start(alike(9, 3, &[1]));
    script(&twin, 12, |asked| {
        let is_next = asked.point().namespace == NEXT;
        Answer::Now(each(asked, |op| if is_next { success(op) } else { PointResult::Failed(Fault::UnknownNamespace) }))
    });
    let (cache, caller, ops) = (cache(&twin, None), Caller::anyone(HERE), [get(0), get(1)]);
    let news = async {
        tokio::time::sleep(Duration::from_millis(50)).await;
        twin.view.offer(renamed(alike(12, 3, &[1])));
    };
    let ops = &ops[..];
    let (told, ()) = tokio::join!(run(&cache, &caller, "default", &ops), news);
    assert!(matches!(&told[..], [(0, Held::Hit(_)), (1, Held::Hit(_))]), "{told:?}");
    assert_eq!(twin.points(1), 2);
}

#[tokio::test(start_paused = true)]
async fn a_throttled_publish_is_retried_without_asking_the_leader() {
    let mut state = alike(9, 3, &[1]);
    state.level = FeatureLevel::V3;
    let twin = Twin::start(state);
    for node in 1..=NODES {
        let mut refusals = if node == 1 { 5 } else { 0 };
        twin.script(node, move |asked| match asked.method {
            Method::PubSub if refusals > 0 => {
                refusals -= 1;
                Answer::Fault(Fault::Busy)
            }
            Method::PubSub => Answer::Now(encode(&PublishReply { view: 9, receivers: Some(1) }).unwrap()),
            _ => Answer::Never,
        });
    }
    let message = Message { namespace: "default".into(), channel: b"news"[..].into(), payload: b"hello"[..].into() };
    assert_eq!(twin.cache().publish(message, soon()).await.ok(), Some(NODES));
    assert_eq!([1, 2].map(|node| twin.asked(node, Method::PubSub).len()), [6, 1]);
    assert!((1..=NODES).all(|node| twin.asked(node, Method::Leases).is_empty()));
}
