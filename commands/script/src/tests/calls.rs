//! Tests of the commands that a script sends with `redis.call`, and of the replies that it receives.

use ringhold_commands::Protocol;

use super::{drive, eval, invocation};
use crate::{Call, Invocation, Pool, Run, Script, Sha1, Step};

#[test]
fn a_call_hands_over_its_arguments_and_protocol() {
    let text = b"redis.setresp(3) return server.call('set', KEYS[1], ARGV[1], 9007199254740991, 1e15, 0.1, -2.5e-9)";
    let invocation = Invocation { keys: &[&b"k"[..]], ..invocation(&[b"\0\xff"]) };
    let Step::Call(call, run) = Pool::default().start(0, &Script::compile(text).unwrap(), &invocation) else {
        panic!()
    };
    let args: [&[u8]; 7] = [b"set", b"k", b"\0\xff", b"9007199254740991", b"1000000000000000", b"0.1", b"-2.5e-9"];
    assert_eq!(call, Call { args: args.map(<[u8]>::to_vec).into(), protocol: Protocol::Resp3 });
    // Resume on another thread, as a router's task may do after an await.
    let step = std::thread::spawn(|| Run::resume(run, b"+OK\r\n")).join().unwrap();
    assert!(matches!(step, Step::Done(reply) if reply == b"+OK\r\n"));
}

#[test]
fn replies_pass_through_a_script_in_both_protocols() {
    for (reply, resp2, resp3) in [
        (":-7\r\n", ":-7\r\n", ":-7\r\n"),
        ("_\r\n", "$-1\r\n", "_\r\n"),
        ("#t\r\n", ":1\r\n", "#t\r\n"),
        ("#f\r\n", ":0\r\n", "#f\r\n"),
        (",1.5\r\n", "$3\r\n1.5\r\n", ",1.5\r\n"),
        (",-inf\r\n", "$4\r\n-inf\r\n", ",-inf\r\n"),
        ("(123\r\n", "$3\r\n123\r\n", "(123\r\n"),
        ("=5\r\ntxt:a\r\n", "$1\r\na\r\n", "=5\r\ntxt:a\r\n"),
        ("%1\r\n$1\r\na\r\n:1\r\n", "*2\r\n$1\r\na\r\n:1\r\n", "%1\r\n$1\r\na\r\n:1\r\n"),
        ("~1\r\n$1\r\na\r\n", "*1\r\n$1\r\na\r\n", "~1\r\n$1\r\na\r\n"),
        ("-NOPE no\r\n", "-NOPE no\r\n", "-NOPE no\r\n"),
    ] {
        for (protocol, expected) in [(Protocol::Resp2, resp2), (Protocol::Resp3, resp3)] {
            let args = [reply.as_bytes()];
            let invocation = Invocation { protocol, ..invocation(&args) };
            let got = drive(&Pool::default(), "redis.setresp(3) return redis.pcall(ARGV[1])", &invocation).unwrap();
            assert_eq!(String::from_utf8(got).unwrap(), expected);
        }
    }
}

#[test]
fn a_null_of_resp2_is_false() {
    assert_eq!(
        eval(r"local r = redis.call('*3\r\n$-1\r\n*-1\r\n:1\r\n') return {r[1] == false, r[2] == false, #r}"),
        r"*3\r\n:1\r\n:1\r\n:3\r\n"
    );
}

#[test]
fn an_error_reply_ends_the_script_with_its_line_unless_it_is_caught() {
    let text = "local a = 1\nredis.call('-WRONGTYPE no\\r\\n')\nreturn a";
    assert_eq!(eval(text), format!(r"-WRONGTYPE no script: {}, on @user_script:2.\r\n", Sha1::of(text.as_bytes())));
    assert_eq!(eval(r"return select(2, pcall(redis.call, '-ERR no\r\n'))"), r"$6\r\nERR no\r\n");
    assert_eq!(
        eval(r"return select(2, xpcall(function() redis.call('-ERR no\r\n') end, function(e) return e.err end))"),
        r"$6\r\nERR no\r\n"
    );
}

#[test]
fn a_call_where_lua_cannot_yield_says_so() {
    assert_eq!(eval(r"return table.foreachi({1}, function() return redis.call(':5\r\n') end)"), r":5\r\n");
    assert_eq!(eval(r"for n in function() return redis.call(':5\r\n') end do return n end"), r":5\r\n");
    let reply = eval(r"return setmetatable({}, {__index = function() return redis.call(':5\r\n') end}).field");
    assert!(reply.contains("redis.call cannot be used in"), "{reply}");
}

#[test]
fn the_seed_decides_the_random_numbers() {
    let pool = Pool::default();
    let draw = |seed| drive(&pool, "return tostring(math.random())", &Invocation { seed, ..invocation(&[]) });
    assert_eq!(draw(1), draw(1));
    assert_ne!(draw(1), draw(2));
}

#[test]
fn the_shebang_line_is_validated_and_keeps_the_line_numbers() {
    let compile = |text: &str| Script::compile(text.as_bytes()).map(|script| script.is_read_only());
    assert_eq!(compile("#!lua flags=allow-oom,no-writes\nreturn 1"), Ok(true));
    assert_eq!(compile("#!lua flags=\nreturn 1"), Ok(false));
    for (text, error) in [
        ("#!js\n", "ERR Unexpected engine in script shebang: #!js"),
        ("#!lua name=x\n", "ERR Unknown lua shebang option: name=x"),
        ("#!lua flags=fast\n", "ERR Unexpected flag in script shebang: fast"),
        ("#!lua", "ERR Invalid script shebang"),
        ("#!lua\n\nreturn return", "ERR Error compiling script (new function): user_script:3:"),
    ] {
        let got = compile(text).unwrap_err();
        assert!(got.text().starts_with(error), "{got:?}");
    }
}

#[test]
fn the_callbacks_of_gsub_and_sort_may_send_commands() {
    let echo = r"local function echo(n) return redis.call(':' .. n .. '\r\n') end ";
    let replaced = eval(&format!(
        "{echo} return {{('a1 b2 c3'):gsub('(%a)(%d)', function(l, d) return d ~= '2' and echo(d) .. l end)}}"
    ));
    assert_eq!(replaced, r"*2\r\n$8\r\n1a b2 3c\r\n:3\r\n");
    let sorted = eval(&format!(
        "{echo} local t = {{5, 3, 8, 1, 9, 2, 3}} table.sort(t, function(a, b) return echo(a) > echo(b) end) return table.concat(t)"
    ));
    assert_eq!(sorted, r"$7\r\n9853321\r\n");
}
