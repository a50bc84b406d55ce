//! Tests of scripts that try to exceed their budget.

use std::{
    cell::Cell,
    time::{Duration, Instant},
};

use super::{drive, eval, invocation};
use crate::{Budget, Invocation, Limit, Pace, Pool, Script, Step, TEXT_BYTES_MAX};

fn within(budget: Budget, text: &str) -> Result<Vec<u8>, Limit> {
    let pool = Pool::default();
    let result = drive(&pool, text, &Invocation { budget, ..invocation(&[]) });
    assert_eq!(drive(&pool, "return 1", &invocation(&[])).unwrap(), b":1\r\n", "the run after {text}");
    result
}

/// Returns scripts that would run for minutes or forever without a limit.
fn endless_scripts() -> Vec<String> {
    let large = "local s = ('0'):rep(2^21) local t = s .. '1' ";
    let tree = "local t = {} for i = 1, 14 do t = {t, t, t, t, t, t, t, t} end ";
    vec![
        "while true do end".into(),
        "while true do pcall(function() while true do end end) end".into(),
        "local function f() while true do xpcall(f, f) end end f()".into(),
        "while true do pcall(table.sort, {1, 2, 3}, function() while true do pcall(error) end end) end".into(),
        "while true do pcall(tostring, setmetatable({}, {__tostring = function() while true do end end})) end".into(),
        r"while true do redis.call(':1\r\n') end".into(),
        "while true do redis.pcall() end".into(),
        "return (('a'):rep(50)):find(('a*'):rep(20) .. 'b')".into(),
        format!("{large} return s:find('^[' .. ('1'):rep(2^19) .. '0]*$')"),
        format!("{large} return s:find(s:sub(2^20) .. '1', 1, true)"),
        format!("{large} local x {}", "x=s+0 ".repeat(40_000)),
        format!(
            "{large} local l = {{}} for i = 1, 2^10 do l[i] = i % 2 == 0 and s or t end while true do table.sort(l) end"
        ),
        format!("{tree} return cmsgpack.pack(t)"),
        format!("{tree} return cjson.encode(t)"),
    ]
}

#[test]
fn the_clock_ends_every_endless_script() {
    let budget = Budget { time_max: Duration::from_millis(20), ..invocation(&[]).budget };
    for text in endless_scripts() {
        let started = Instant::now();
        assert_eq!(within(budget, &text), Err(Limit::Time), "{text:.200}");
        assert!(started.elapsed() < Duration::from_secs(10), "{text:.200}");
    }
}

#[test]
fn the_instruction_count_ends_them_where_the_clock_stands_still() {
    let time_max = Duration::from_millis(1);
    let budget = Budget { time_max, clock: Duration::default, instructions_max: 200, ..invocation(&[]).budget };
    for text in endless_scripts() {
        assert_eq!(within(budget, &text), Err(Limit::Time), "{text:.200}");
    }
}

#[test]
fn the_time_of_calls_counts_only_if_the_budget_says_so() {
    thread_local!(static NOW: Cell<Duration> = const { Cell::new(Duration::ZERO) });
    for (counts_calls, extensions, is_exceeded) in [(false, 0, false), (true, 0, true), (true, 2, false)] {
        let budget = Budget { clock: || NOW.get(), counts_calls, ..invocation(&[]).budget };
        let script = Script::compile(b"return redis.call('ping')").unwrap();
        let Step::Call(_, run) = Pool::default().start(0, &script, &Invocation { budget, ..invocation(&[]) }) else {
            panic!()
        };
        run.extend(extensions * budget.time_max, 0);
        NOW.set(NOW.get() + 2 * budget.time_max);
        assert_eq!(matches!(run.resume(b":1\r\n"), Step::Exceeded(Limit::Time)), is_exceeded);
    }
}

#[test]
fn a_run_stalls_only_where_it_cannot_pause() {
    thread_local!(static NOW: Cell<Duration> = const { Cell::new(Duration::ZERO) });
    let clock = || NOW.replace(NOW.get() + Duration::from_micros(100));
    let (slice, stall_max) = (Duration::from_millis(1), Duration::from_millis(4));
    let budget = Budget { clock, time_max: Duration::from_secs(1_000), slice, stall_max, ..invocation(&[]).budget };
    let stalls = |text: &str| {
        let script =
            Script::compile(format!("local t = {{}} for i = 1, 5000 do t[i] = i * 7919 % 5003 end {text}").as_bytes());
        let mut step = Pool::default().start(0, &script.unwrap(), &Invocation { budget, ..invocation(&[]) });
        while let Step::Paused(run) = step {
            step = run.proceed();
        }
        matches!(step, Step::Exceeded(Limit::Stall))
    };
    assert!(!stalls("for i = 1, 50000 do t[1] = t[1] + 1 end"));
    assert!(stalls("table.sort(t, function(a, b) return a < b end)"));
    assert!(stalls("return string.gsub(string.rep('x', 70000), '.', function(c) return c end)"));
}

/// Runs a script after its first command at this pace, with a clock that stands still.
fn paced(text: &str, may_speculate: bool, instructions_max: u64) -> Result<(), Limit> {
    let (time_max, memory_bytes_max) = (Duration::from_secs(1), 32 << 20);
    let budget =
        Budget { clock: Duration::default, time_max, instructions_max, memory_bytes_max, ..invocation(&[]).budget };
    let script = Script::compile(format!("redis.call('ping') {text}").as_bytes()).expect("the script is valid");
    let Step::Call(_, run) = Pool::default().start(0, &script, &Invocation { budget, ..invocation(&[]) }) else {
        panic!("{text}")
    };
    run.set_pace(Pace { slice: Duration::MAX, stall_max: Duration::MAX, may_speculate });
    match run.resume(b":1\r\n") {
        Step::Exceeded(limit) => Err(limit),
        Step::Done(reply) if !reply.starts_with(b"-") => Ok(()),
        other => panic!("{other:?}"),
    }
}

#[test]
fn single_instructions_are_metered_only_where_they_could_add_up_to_the_time_limit() {
    // Without the single-step hook, an iteration counts as one instruction, and with it as at least three.
    let sum =
        |operators: usize| format!("local x = 0 for i = 1, 1e5 do x = x + i end {}", "x = x + 1 ".repeat(operators));
    assert_eq!(paced(&sum(0), false, 110_000), Ok(()));
    assert_eq!(paced(&sum(300), false, 110_000), Err(Limit::Time));
    assert_eq!(paced(&sum(300), true, 110_000), Ok(()));
    assert_eq!(paced(&sum(20_000), true, 110_000), Err(Limit::Time));
}

#[test]
fn a_heap_that_outgrows_a_speculation_ends_the_run_before_it_is_processed() {
    let text = format!("local _, s = pcall(string.rep, '0', 2^23) local x {}", "x = #s ".repeat(300));
    assert_eq!(paced(&text, true, u64::MAX), Err(Limit::Stall));
    assert_eq!(paced(&text, false, u64::MAX), Ok(()));
}

#[test]
fn one_long_operation_leads_to_a_pause_and_not_to_a_stall() {
    thread_local!(static READINGS: Cell<u32> = const { Cell::new(0) });
    // The clock jumps once, in the middle of the loop.
    let clock = || Duration::from_millis(if READINGS.replace(READINGS.get() + 1) < 20 { 0 } else { 50 });
    let (slice, stall_max) = (Duration::from_millis(1), Duration::from_millis(4));
    let budget = Budget { clock, slice, stall_max, ..invocation(&[]).budget };
    let script = Script::compile(b"for i = 1, 1e5 do end").unwrap();
    assert!(matches!(Pool::default().start(0, &script, &Invocation { budget, ..invocation(&[]) }), Step::Paused(_)));
}

#[test]
fn a_long_run_pauses_without_changing_its_result() {
    // This fake clock advances by one millisecond each time it is read.
    thread_local!(static NOW: Cell<Duration> = const { Cell::new(Duration::ZERO) });
    let clock = || NOW.replace(NOW.get() + Duration::from_millis(1));
    let budget = Budget { clock, time_max: Duration::from_secs(1), slice: Duration::ZERO, ..invocation(&[]).budget };
    let text = br"local function add(...) return select('#', ...) + select(2, ...) end local sum = 0
        for i = 1, 20000 do sum = sum + select(2, pcall(add, unpack({0, i}))) end return sum + redis.call(':1\r\n')";
    let mut step = Pool::default().start(0, &Script::compile(text).unwrap(), &Invocation { budget, ..invocation(&[]) });
    let mut pauses = 0;
    let reply = loop {
        step = match step {
            Step::Call(call, run) => run.resume(&call.args[0]),
            Step::Paused(run) => {
                pauses += 1;
                run.proceed()
            }
            Step::Done(reply) => break reply,
            Step::Exceeded(limit) => panic!("{limit:?}"),
        }
    };
    assert_eq!(reply, b":200050001\r\n");
    assert!(pauses > 50, "{pauses}");
}

#[test]
fn a_script_compiles_to_a_small_multiple_of_its_text() {
    let sums: String = (0..1000).map(|n| format!("a = s .. '{n}' ")).collect();
    let text = format!("local s, a = '{}', nil {sums}", "x".repeat(4000));
    assert!(Script::compile(text.as_bytes()).unwrap().size() < 10 * text.len());
}

#[test]
fn running_out_of_memory_cannot_be_caught() {
    let many = "local s, t = ('x'):rep(2^20), {} for i = 1, 100 do t[i] = s end ";
    for body in [
        "local s = 'x' while true do s = s .. s end".into(),
        "local t while true do t = {t} end".into(),
        "return ('x'):rep(2^29)".into(),
        "return cjson.decode('[' .. ('[],'):rep(2^20) .. '1]')".into(),
        format!("{many} return cjson.encode(t)"),
        format!("{many} return cmsgpack.pack(t)"),
        format!("{many} return struct.pack(('s'):rep(100), unpack(t))"),
        format!("{many} return redis.call(unpack(t))"),
    ] {
        for text in [
            format!("pcall(function() {body} end) return 1"),
            format!("xpcall(function() {body} end, type) return 1"),
            body,
        ] {
            assert_eq!(within(invocation(&[]).budget, &text), Err(Limit::Memory), "{text}");
        }
    }
}

#[test]
fn a_reply_is_limited_in_size() {
    for text in ["return ('x'):rep(2^20)", "local t = {} t[1], t[2] = t, t return t", "error(('x'):rep(2^20))"] {
        assert_eq!(within(invocation(&[]).budget, text), Err(Limit::Reply), "{text}");
    }
}

/// Test threads have the same stack size as the servers' threads, so nesting that is safe here is safe in a server too.
#[test]
fn deep_nesting_is_an_error_and_overflows_no_stack() {
    let deepest = "local function deepest(f, depth) if depth == 15 then return f() end \
        return (string.gsub('a', 'a', function() return deepest(f, (depth or 0) + 1) end)) end ";
    let endless =
        drive(&Pool::default(), "local function f() return (('a'):gsub('a', f)) end return f()", &invocation(&[]));
    // The run may hit either Luau's limit on nested calls or the sandbox's limit on stack bytes.
    assert!(endless.map_or_else(
        |limit| limit == Limit::Memory,
        |reply| reply.escape_ascii().to_string().contains("stack overflow")
    ));
    for (text, expected) in [
        ("local function f() return 1 + f() end return f()".to_owned(), "stack overflow"),
        ("local t = {} t[1] = t return t".into(), "reached lua stack limit"),
        (
            format!("{deepest} local t = {{}} t.t = t return deepest(function() return cjson.encode(t) end)"),
            "excessive nesting",
        ),
        (format!("{deepest} return deepest(function() return cjson.decode(('['):rep(1e5)) end)"), "too many nested"),
        (
            format!(r"{deepest} return deepest(function() return cmsgpack.unpack(('\145'):rep(1e5)) end)"),
            "Too many nested",
        ),
        (format!("return {}", "(".repeat(100_000)), "Error compiling"),
        (format!("return {}", "{".repeat(100_000)), "Error compiling"),
        (format!("return {}", "function() return ".repeat(10_000)), "Error compiling"),
        (format!("return {}", "`{".repeat(10_000)), "Error compiling"),
        (format!("local a: {}", "{".repeat(10_000)), "Error compiling"),
        (format!("return ARGV{}", ".a".repeat(100_000)), "Error compiling"),
        (format!("return ARGV{}", "+a".repeat(100_000)), "Error compiling"),
        (format!("return ARGV{}", "()".repeat(990)), "attempt to call"),
        (format!("{}return 1{}", "do ".repeat(990), " end".repeat(990)), ":1"),
        (" ".repeat(TEXT_BYTES_MAX + 1), "the limit is"),
    ] {
        let reply = eval(&text);
        assert!(reply.contains(expected), "{text:.300}: {reply:.300}");
    }
}
