//! Property tests that feed arbitrary input to the libraries and the conversions.

use std::sync::LazyLock;

use proptest::{collection, prelude::*, sample::select};
use ringhold_commands::Protocol;
use serde_json::Value as Json;

use super::{drive, invocation};
use crate::{Invocation, Pool, Script, budget::Meter, convert};

static POOL: LazyLock<Pool> = LazyLock::new(Pool::default);

fn run(text: &str, args: &[&[u8]]) -> Vec<u8> {
    drive(&POOL, text, &invocation(args)).unwrap()
}

/// Returns the content of a bulk string reply.
fn bulk(reply: &[u8]) -> &[u8] {
    assert_eq!(reply[0], b'$', "{}", reply.escape_ascii());
    &reply[reply.iter().position(|byte| *byte == b'\n').unwrap() + 1..reply.len() - 2]
}

/// Panics unless the bytes are exactly one well-formed reply.
fn assert_one_reply(reply: &[u8]) {
    let wrapped = [b"*2\r\n", reply, b"$3\r\nend\r\n"].concat();
    let lua = mlua::Lua::new();
    let parsed = convert::from_reply(&lua, &Meter::default(), &wrapped).unwrap();
    assert_eq!(parsed.as_table().unwrap().raw_get::<String>(2).unwrap(), "end", "{}", reply.escape_ascii());
}

/// Generates JSON that survives a round trip through Lua: it has no empty arrays, and its numbers have few digits.
fn json() -> impl Strategy<Value = Json> {
    let leaf = prop_oneof![
        any::<bool>().prop_map(Json::from),
        any::<i32>().prop_map(Json::from),
        any::<i16>().prop_map(|n| Json::from(f64::from(n) + 0.125)),
        "(?s).{0,12}".prop_map(Json::from),
    ];
    leaf.prop_recursive(4, 40, 5, |inner| {
        prop_oneof![
            collection::vec(inner.clone(), 1..5).prop_map(Json::from),
            collection::vec(("(?s).{0,5}", inner), 0..5).prop_map(Json::from_iter),
        ]
    })
}

/// Generates bytes that consist mostly of the given pieces, so that parsers get past their first check.
fn pieces(pieces: &'static str) -> impl Strategy<Value = Vec<u8>> {
    let known = select(pieces.split(' ').collect::<Vec<_>>()).prop_map(|piece| piece.as_bytes().to_vec());
    collection::vec(prop_oneof![9 => known, 1 => any::<u8>().prop_map(|byte| vec![byte])], 0..16)
        .prop_map(|parts| parts.concat())
}

/// Generates the source text of a Lua value.
fn lua_value() -> impl Strategy<Value = String> {
    const LEAVES: &str = "nil true false 0 1 -1 2 3 0.5 33 2^31 -2^31 2^53 2^63 -2^63 1e308 1/0 -1/0 0/0 '' 'a' '12' 'on' '\\r\\n' \
        '\\255\\0' '>I2c0' 'i0i32' '!4bd' 'c99' '%b()' '(.-)%1' '[1]' '\\221\\255\\255\\255\\255' cjson.null type _G";
    const KEYS: &str =
        "'err' 'ok' 'double' 'big_number' 'verbatim_string' 'format' 'string' 'map' 'set' 1 2 20 2^40 0.5 true";
    select(LEAVES.split_whitespace().collect::<Vec<_>>()).prop_map(String::from).prop_recursive(3, 20, 4, |inner| {
        let field = (select(KEYS.split(' ').collect::<Vec<_>>()), inner.clone())
            .prop_map(|(key, value)| format!("[{key}]={value}"));
        collection::vec(prop_oneof![inner, field], 0..4).prop_map(|fields| format!("{{{}}}", fields.join(",")))
    })
}

proptest! {
    #[test]
    fn json_survives_cjson_and_cmsgpack(value in json()) {
        // MessagePack turns an empty object into an empty table, which cjson writes as an object again.
        let text = "return cjson.encode(cmsgpack.unpack(cmsgpack.pack(cjson.decode(ARGV[1]))))";
        let reply = run(text, &[value.to_string().as_bytes()]);
        prop_assert_eq!(serde_json::from_slice::<Json>(bulk(&reply)).unwrap(), value);
    }

    #[test]
    fn any_bytes_survive_cjson_cmsgpack_and_struct(bytes in collection::vec(any::<u8>(), 0..300)) {
        let text = "local s = cmsgpack.unpack(cmsgpack.pack(cjson.decode(cjson.encode(ARGV[1])))) \
            return (struct.unpack('>I2c0', struct.pack('>I2c0', #s, s)))";
        let reply = run(text, &[&bytes]);
        prop_assert_eq!(bulk(&reply), bytes);
    }

    #[test]
    fn cjson_accepts_all_json(text in pieces(r#"[ ] { } : , "a" " \ \u d83d de00 0 1 - . e null true"#)) {
        let reply = run("return (pcall(cjson.decode, ARGV[1]))", &[&text]);
        prop_assert!(reply == b":1\r\n" || serde_json::from_slice::<Json>(&text).is_err());
    }

    #[test]
    fn decoders_survive_any_input(format in pieces("< > ! b B h i I l T f d x c s 0 1 3 8 32 9999999999"), data in collection::vec(any::<u8>(), 0..60)) {
        let text = "pcall(cmsgpack.unpack, ARGV[2]) pcall(cjson.decode, ARGV[2]) pcall(struct.size, ARGV[1]) \
            pcall(struct.pack, ARGV[1], 1, -2, ARGV[2], 4) pcall(struct.unpack, ARGV[1], ARGV[2]) return 1";
        prop_assert_eq!(run(text, &[&format, &data]), b":1\r\n");
    }

    #[test]
    fn every_library_function_survives_any_arguments(args in collection::vec(lua_value(), 0..4)) {
        let text = format!(
            "for _, library in ipairs({{bit, cjson, cmsgpack, math, redis, struct, table}}) do for _, f in pairs(library) do \
                if f ~= redis.call and f ~= redis.pcall then pcall(f{}) end \
            end end return 1",
            args.iter().map(|arg| format!(",{arg}")).collect::<String>()
        );
        prop_assert_eq!(run(&text, &[]), b":1\r\n");
    }

    #[test]
    fn any_result_or_error_is_one_reply(value in lua_value(), verb in select(&["return ", "error"][..]), is_resp3: bool) {
        let protocol = if is_resp3 { Protocol::Resp3 } else { Protocol::Resp2 };
        // Use RESP2 for maps and sets, because the parser that checks the reply builds a Lua table, whose keys cannot
        // be null.
        let protocol = if value.contains("'map'") || value.contains("'set'") { Protocol::Resp2 } else { protocol };
        assert_one_reply(&drive(&POOL, &format!("{verb}({value})"), &Invocation { protocol, ..invocation(&[]) }).unwrap());
    }

    #[test]
    fn any_reply_to_a_call_ends_in_one_reply(reply in pieces("* $ % ~ : , # _ = ( + - -1 0 1 2 99999999999 \r\n \r\n \r\n")) {
        assert_one_reply(&run("return redis.call(ARGV[1])", &[&reply]));
    }

    #[test]
    fn the_compiler_survives_any_text(text in pieces("#!lua \n return( local\ta= function() end; ( ) { } [[ ]] ` ' .. ... 1 a , = -- :: <")) {
        let _ = Script::compile(&text);
    }
}
