//! Tests the size limits and the lifetime of the change feed's logs.

use std::task::Poll;

use ringhold_model::wire::{ChangesPage, ChangesRequest, ChangesStart, LogCursor};

use super::rig::{DEFAULT, OTHER, Rig, unlimited};

fn request(rig: &Rig, namespace: &str) -> ChangesRequest {
    ChangesRequest { namespace: namespace.into(), reader: 1, stamp: rig.state.feed_index(), start: ChangesStart::End }
}

fn listen(rig: &Rig, namespace: &str) -> LogCursor {
    rig.engine.open_changes(&request(rig, namespace), rig.now).unwrap();
    rig.engine.end_of_changes(namespace).unwrap().first
}

/// Returns the keys of the events from `cursor` on, or `None` if entries are missing.
fn read(rig: &Rig, namespace: &str, cursor: LogCursor) -> Option<Vec<String>> {
    rig.engine.open_changes(&request(rig, namespace), rig.now).unwrap();
    let Poll::Ready(Ok(page)) = rig.engine.poll_changes(&request(rig, namespace), Some(cursor), None, rig.now) else {
        panic!("a read without a waker has a result");
    };
    page.map(|ChangesPage { entries, .. }| entries.into_iter().map(|(_, event)| event.key.into()).collect())
}

#[test]
fn changes_are_logged_only_while_somebody_listens_and_for_thirty_seconds_after() {
    let mut rig = Rig::new(unlimited());
    rig.put("unheard", b"1");
    assert_eq!(rig.engine.change_log_sizes(), (0, 0));
    let start = listen(&rig, "default");
    rig.advance(29_999);
    rig.settle();
    rig.put("heard", b"1");
    assert_eq!(read(&rig, "default", start).unwrap(), ["heard"]);

    rig.advance(30_000);
    rig.settle();
    rig.put("missed", b"1");
    assert_eq!(rig.engine.change_log_sizes(), (0, 0));
    assert_eq!(read(&rig, "default", start.after(1)), None);
}

#[test]
fn a_flood_costs_only_the_slow_readers_of_its_own_namespace() {
    let mut rig = Rig::new(unlimited());
    let (calm, flooded) = (listen(&rig, "default"), listen(&rig, "other"));
    rig.namespace = DEFAULT;
    rig.put("calm", b"1");
    rig.namespace = OTHER;
    (0..5_000).for_each(|n| rig.put(&n.to_string(), b"1"));
    assert!(rig.engine.change_log_sizes().1 < 100 * 1024);
    assert_eq!(read(&rig, "other", flooded), None);
    assert_eq!(read(&rig, "other", flooded.after(4_999)).unwrap(), ["4999"]);
    assert_eq!(read(&rig, "default", calm).unwrap(), ["calm"]);
}

#[test]
fn listeners_to_namespaces_that_do_not_exist_shut_out_no_real_one() {
    let mut rig = Rig::new(unlimited());
    let open = |rig: &Rig, name: &str| rig.engine.open_changes(&request(rig, name), rig.now);
    let opened = (0..5_000).take_while(|n| open(&rig, &format!("absent-{n}")).is_ok()).count();
    assert_eq!(opened, 4_096);
    let start = listen(&rig, "default");
    rig.put("heard", b"1");

    rig.advance(2_000);
    let still_read = listen(&rig, "absent-0");
    rig.advance(2_000);
    open(&rig, "new").unwrap();
    assert_eq!(rig.engine.change_log_sizes().0, 3, "only the abandoned logs have made way");
    assert_eq!(read(&rig, "absent-0", still_read), Some(Vec::new()));
    assert_eq!(read(&rig, "default", start).unwrap(), ["heard"]);
}

#[test]
fn a_range_that_loses_its_items_breaks_the_log() {
    let mut rig = Rig::new(unlimited());
    let start = listen(&rig, "default");
    rig.state.ranges[0].resets += 1;
    rig.apply();
    assert_eq!(read(&rig, "default", start), None);
}
