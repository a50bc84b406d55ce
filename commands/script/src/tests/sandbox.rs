//! Tests that a script cannot escape the sandbox or affect later runs.

use super::{drive, eval, invocation};
use crate::{Pool, Script};

#[test]
fn the_globals_are_exactly_the_allowlist() {
    let names = eval(
        "local t = {} for name in pairs(_G) do t[#t + 1] = name end table.sort(t) return {ok = table.concat(t, ' ')}",
    );
    let expected = "_G _VERSION assert bit cjson cmsgpack collectgarbage error gcinfo getmetatable ipairs math next pairs pcall rawequal rawget rawset \
        redis select server setmetatable string struct table tonumber tostring type unpack xpcall";
    assert_eq!(names, format!(r"+{expected}\r\n"));
}

#[test]
fn the_compiler_opens_no_way_to_the_libraries_that_are_left_out() {
    for call in ["bit32.band(1, 1)", "vector.create(1, 2, 3)", "math.clamp(1, 2, 3)", "typeof(1)", "('a'):split('')"] {
        let reply = eval(&format!("--!optimize 2\nreturn {call}"));
        assert!(reply.starts_with("-ERR"), "{call}: {reply}");
    }
}

#[test]
fn every_table_that_a_script_can_reach_is_frozen() {
    let text = "
        local seen, count = {}, 0
        local function visit(t)
            if type(t) ~= 'table' or seen[t] then return end
            seen[t], count = true, count + 1
            assert(not pcall(rawset, t, 'x', 1) and not pcall(setmetatable, t, {}) and not pcall(table.insert, t, 1))
            visit(getmetatable(t))
            for _, value in next, t do visit(value) end
        end
        visit(_G) visit(getmetatable('')) visit(getmetatable(cjson.null))
        return {count, type(select(2, pcall(bit.band))), type(select(2, xpcall(bit.band, function(e) return e end)))}";
    assert_eq!(eval(text), r"*3\r\n:11\r\n$6\r\nstring\r\n$6\r\nstring\r\n");
}

#[test]
fn no_setting_survives_a_run() {
    let pool = Pool::default();
    let probe = || drive(&pool, "return {cjson.encode(1/3), tostring(math.random()), false, #KEYS}", &invocation(&[]));
    let before = probe();
    let text = "cjson.encode_number_precision(2) math.randomseed(7) redis.setresp(3) KEYS[1] = 'k' return 1";
    assert_eq!(drive(&pool, text, &invocation(&[])).unwrap(), b":1\r\n");
    assert_eq!(probe(), before);
}

#[test]
fn bytecode_is_not_a_script() {
    let bytecode = Script::compile(b"return 1").unwrap().bytecode().to_vec();
    assert!(Script::compile(&bytecode).unwrap_err().text().starts_with("ERR Error compiling script"));
}
