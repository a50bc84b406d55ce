use super::{super::samples::STATUS, *};

fn shown(change: impl FnOnce(&mut serde_json::Value)) -> String {
    let mut sample = serde_json::from_str(STATUS).unwrap();
    change(&mut sample);
    text(&serde_json::from_value(sample).unwrap())
}

#[test]
fn a_moving_cluster_is_shown_with_what_is_left() {
    let text = shown(|_| {});
    let lines: Vec<&str> = text.lines().map(str::trim_end).collect();
    assert_eq!(
        lines,
        [
            "cluster 5d1f0c3a9b7e4286  leader 1  term 3  version 42  feature level 8",
            "factor  2 replicas of each range; a write needs 1 in sync",
            "ranges  8 in all, 7 fully replicated; 1 lack a replica; 1 being filled; 2 reset so far after losing all replicas",
            "down    node 2; start it again, or `ringhold cluster remove 2` if it will never return",
            "",
            " NODE  STATE          LEASE  UP       VOTER  ZONE  WEIGHT  PRIMARIES  COPIES  FILLING  PLANNED  SINGLE WRITES  ADDRESS",
            " 1*    active         yes    1 d 0 h  yes    eu-1  100     5          3       0        5        0              10.0.0.1:7400",
            " 2     down, leaving  no     -        no     -     200     3          4       1        6        -              10.0.0.2:7400",
            "",
            "moves   4 replicas left, about 1480 keys and 578.1 KiB; 31.2 KiB/s, about 19 s",
            " RANGE  FROM  TO  KEYS        SENT      RATE        LEFT",
            " 1      1     2   120 of 400  46.9 KiB  31.2 KiB/s  4 s",
        ]
    );
}

#[test]
fn a_lack_of_votes_is_a_problem_and_a_lack_of_memory_is_a_note() {
    let mut sample: serde_json::Value = serde_json::from_str(STATUS).unwrap();
    sample["zones"] = serde_json::json!([
        {"zone": "", "is_loss_survived": false, "shortfalls": [{"lack": "votes", "detail": "V"}, {"lack": "memory", "detail": "M"}]},
        {"zone": "b", "is_loss_survived": true, "shortfalls": []},
        {"zone": "c", "is_loss_survived": true, "shortfalls": []},
    ]);
    let status = serde_json::from_value(sample).unwrap();
    let notes = ["zones   the cluster survives the loss of b or c", "zones   without the nodes that have no zone, M"];
    assert_eq!(zone_notes(&status), notes);
    assert_eq!(problems(&status)[1..], ["zones   without the nodes that have no zone, V"]);
    assert!(notes.iter().all(|note| text(&status).contains(note)));
}

#[test]
fn replicas_in_one_zone_are_a_problem_only_if_its_loss_leaves_too_few() {
    let lack = serde_json::json!([{"lack": "replicas", "detail": "R"}]);
    for (shortfalls, is_problem) in [(serde_json::json!([]), false), (lack, true)] {
        let mut sample: serde_json::Value = serde_json::from_str(STATUS).unwrap();
        sample["plan"]["zone_rule_relaxed"] = true.into();
        sample["zones"] = serde_json::json!([{"zone": "a", "is_loss_survived": !is_problem, "shortfalls": shortfalls}]);
        let status = serde_json::from_value(sample).unwrap();
        let is_named = [problems(&status), notes(&status)].map(|lines| lines.iter().any(|line| line == SHARED_ZONE));
        assert_eq!(is_named, [is_problem, !is_problem]);
    }
}

#[test]
fn the_removal_of_a_last_replica_is_advised_with_force_and_its_price() {
    let with_copies = |copies: &[u64]| {
        shown(|status| {
            status["placement"] = serde_json::json!([{"primary": 2, "copies": copies, "pending": null, "planned": [2],
                "is_serving": false, "is_under_replicated": true, "ranges": 3}]);
        })
    };
    let text = with_copies(&[]);
    assert!(text.contains("remove 2 --force`") && text.contains("may lose the items of 3 ranges"), "{text}");
    assert!(!with_copies(&[1]).contains("--force"));
}

#[test]
fn what_is_out_of_the_ordinary_is_said() {
    let text = shown(|status| {
        status["plan"] = serde_json::json!(
            {"is_current": false, "is_reached": false, "zone_rule_relaxed": true, "absent": [3, 4]}
        );
        status["ranges"]["without_living_member"] = 2.into();
        status["feature_level"] = 0.into();
        status["nodes"][1]["state"] = "down".into();
        status["settings"]["moves_paused"] = true.into();
        status["nodes"][0]["is_stopping"] = true.into();
        status["nodes"][0]["has_lease"] = serde_json::Value::Null;
        status["transfers"]["eta_seconds"] = serde_json::Value::Null;
    });
    for part in [
        "upgrade not finished",
        "node 2 may hold it back while it is down",
        "leaves out node 3, 4",
        "share a zone",
        "2 WITHOUT A SERVING REPLICA",
        "time unknown; moves are PAUSED; a new plan is being computed",
        "active, stopping",
        " ? ",
    ] {
        assert!(text.contains(part), "{part} is not in\n{text}");
    }
}

#[test]
fn a_range_whose_last_replica_is_down_is_not_said_to_have_one() {
    let with_dead = |count: usize| {
        shown(|status| {
            status["ranges"]["single_copy"] = 5.into();
            status["ranges"]["without_living_member"] = count.into();
        })
    };
    let (some, all) = (with_dead(2), with_dead(5));
    assert!(some.contains("; 3 have one replica;") && some.contains("; 2 WITHOUT A SERVING REPLICA"), "{some}");
    assert!(!all.contains("have one replica") && all.contains("; 5 WITHOUT A SERVING REPLICA"), "{all}");
}

#[test]
fn a_joining_node_may_only_need_time() {
    let text = shown(|status| status["nodes"][1]["membership"] = "joining".into());
    assert!(text.contains("node 2 is joining and does not respond yet; if that lasts, start it again"), "{text}");
}

#[test]
fn without_a_leader_nothing_is_advised_that_needs_one() {
    let text = shown(|status| {
        status["leader"] = serde_json::Value::Null;
        status["nodes"][0]["is_voter"] = false.into();
    });
    assert!(text.contains("cluster recover") && !text.contains("cluster remove"), "{text}");
    assert!(text.contains("1 d 0 h  ?"), "who votes is not known: {text}");
    assert!(!text.contains("restart every router"), "{text}");
}

#[test]
fn a_router_that_reaches_no_node_may_have_outlived_its_cluster() {
    let text = shown(|status| {
        status["leader"] = serde_json::Value::Null;
        status["nodes"].as_array_mut().unwrap().iter_mut().for_each(|node| node["state"] = "down".into());
    });
    assert!(text.contains("restart every router"), "{text}");
}

#[test]
fn many_fills_are_cut_and_counted() {
    let text = shown(|status| {
        let fill = status["transfers"]["running"][0].clone();
        status["transfers"]["running"] = vec![fill; FILLS_SHOWN_MAX + 5].into();
    });
    assert!(text.ends_with(" and 5 more"), "{text}");
}

#[test]
fn a_settled_cluster_needs_few_words() {
    let text = shown(|status| {
        status["transfers"]["running"] = Vec::<i32>::new().into();
        status["transfers"]["ranges_left"] = 0.into();
        status["plan"]["is_reached"] = true.into();
    });
    assert!(text.ends_with("moves   nothing to copy"), "{text}");
}
