//! Tests which scripts a key's primary runs itself, and which it leaves to the router.

use ringhold_model::wire::{Action, Code, Fault, Program, ScriptCode, append_command};
use ringhold_script::Sha1;

use super::{
    holds::replies,
    rig::{Rig, unlimited},
};

const COUNT: &str = "return redis.call('INCRBY', KEYS[1], ARGV[1])";

/// Sends a script on the key `k` with the argument 2, as the operation `n`.
fn send(rig: &Rig, text: &str, n: u64, is_retry: bool) -> Result<String, Fault> {
    let mut args = Vec::new();
    append_command(&mut args, "", &["2"]);
    let code =
        ScriptCode { sha1: Sha1::of(text.as_bytes()).0, text: text.as_bytes(), args: &args, is_read_only: false };
    let code = Code::Script(Box::new(code));
    let program = Program { code, is_resp3: false, is_access: true, seed: 1, value_bytes_max: 1 << 20 };
    replies(rig.send(rig.op("k", Action::Run { n, program, when: Vec::new() }), is_retry, 0))
}

#[test]
fn a_retry_gets_the_first_reply_and_never_runs_the_script() {
    let mut rig = Rig::new(unlimited());
    let (first, unseen) = (rig.next(), rig.next());
    assert_eq!(send(&rig, COUNT, first, false), Ok(":2".into()));
    assert_eq!(send(&rig, COUNT, first, true), Ok(":2".into()));
    assert_eq!(send(&rig, COUNT, unseen, true), Err(Fault::RunInRouter));
    // The first attempt arrives after its retry was handed to the router. It must not run here as well.
    assert_eq!(send(&rig, COUNT, unseen, false), Err(Fault::RunInRouter));
    assert_eq!(rig.get("k").as_deref(), Some(&b"2"[..]));
}

#[test]
fn a_script_that_needs_more_than_its_key_and_budget_is_declined_with_nothing_written() {
    let mut rig = Rig::new(unlimited());
    for rest in [
        "redis.pcall('GET', 'other')",
        "redis.pcall('PUBLISH', KEYS[1], 'x')",
        "while true do end",
        "while true do redis.call('GET', KEYS[1]) end",
        "pcall(string.rep, 'x', 2^21)",
    ] {
        let n = rig.next();
        assert_eq!(
            send(&rig, &format!("redis.call('SET', KEYS[1], 1) {rest}"), n, false),
            Err(Fault::RunInRouter),
            "{rest}"
        );
        assert_eq!(rig.get("k"), None, "{rest}");
    }
}

#[test]
fn two_scripts_in_the_same_millisecond_see_different_times() {
    let mut rig = Rig::new(unlimited());
    let [first, second] =
        [rig.next(), rig.next()].map(|n| send(&rig, "return redis.call('TIME')[2] + 0", n, false).unwrap());
    assert_eq!(first[1..].parse::<u64>().unwrap() + 1, second[1..].parse::<u64>().unwrap());
}
