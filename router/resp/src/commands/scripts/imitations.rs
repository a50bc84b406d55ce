//! Replacements for the scripts of two Python libraries that use lists: the moving window of `limits`, and
//! python-redis-lock.
//!
//! These libraries must also work in a namespace that cannot store lists, because a backend keeps its items. So these
//! scripts run in place of the libraries' own, and use a list wherever they can.

use std::{
    collections::HashMap,
    sync::{Arc, LazyLock},
};

use ringhold_script::{Script, Sha1};

use super::builtin::{PROLONG_HASH, compile_all};
use crate::context::Context;

/// Defines the Lua function `times`, which returns a range of a rate limiter's hit timestamps, newest first. They are
/// stored in a list, or in a space-separated string where lists are not supported.
const WINDOW: &str = "
    local kind = redis.call('TYPE', KEYS[1]).ok
    local is_list = kind == 'list' or kind == 'none' and has_lists
    local function times(first, last)
        if last < first then return {} end
        if is_list then return redis.call('LRANGE', KEYS[1], first, last) end
        local found, index = {}, 0
        for time in (redis.call('GET', KEYS[1]) or ''):gmatch('[^ ]+') do
            if index > last then break elseif index >= first then found[#found + 1] = time end
            index += 1
        end
        return found
    end";

/// Records `ARGV[4]` rate limiter hits at the time `ARGV[1]`, unless there would then be more than `ARGV[2]` hits
/// within `ARGV[3]` seconds.
const HIT_WINDOW: &str = "
    local now, room, amount = ARGV[1], ARGV[2] - ARGV[4], ARGV[4] + 0
    if room < 0 or (times(room, room)[1] or -1/0) + 0 >= now - ARGV[3] then return false end
    if is_list then
        for _ = 1, amount // 1000 + 1 do
            local batch = {}
            while #batch < 1000 and amount > 0 do batch[#batch + 1], amount = now, amount - 1 end
            if batch[1] then redis.call('LPUSH', KEYS[1], unpack(batch)) end
        end
        redis.call('LTRIM', KEYS[1], 0, ARGV[2] - 1)
    else
        redis.call('SET', KEYS[1], ((now .. ' '):rep(amount) .. table.concat(times(0, room - 1), ' ')):match('^(.*[^ ])') or '')
    end
    redis.call('PEXPIRE', KEYS[1], math.max(ARGV[3] * 1000, 1))
    return true";

/// Looks at a rate limiter's last `ARGV[2]` hits. Of those at or after the time `ARGV[1]`, returns the oldest timestamp
/// and their number.
const READ_WINDOW: &str = "
    local all, count, step = not is_list and times(0, ARGV[2] - 1), 0, 2^math.ceil(math.log(ARGV[2] + 1) / math.log(2))
    local oldest
    while step >= 1 do
        local index = count + step - 1
        local time = index < ARGV[2] + 0 and (if all then all[index + 1] else times(index, index)[1])
        if time and time + 0 >= ARGV[1] + 0 then count, oldest = count + step, time end
        step /= 2
    end
    return oldest and {oldest, count}";

/// Defines `release`, which deletes a lock and wakes a client that waits for it with `BLPOP`.
const LOCK: &str = "
    local function release(lock, signal, ttl)
        redis.call('UNLINK', lock)
        if not (has_lists and signal) then return end
        if redis.call('LPUSH', signal, 1) > 1 then redis.call('LTRIM', signal, 0, 0) end
        redis.call('PEXPIRE', signal, ttl)
    end";

/// Releases the lock `KEYS[1]` and returns 0. Returns 1 instead if the lock does not contain the token `ARGV[1]`.
const UNLOCK: &str = "return redis.call('GET', KEYS[1]) ~= ARGV[1] and 1 or release(KEYS[1], KEYS[2], ARGV[2]) or 0";

const RESET_ALL_LOCKS: &str = "
    local names = redis.call('KEYS', 'lock:*')
    for _, name in names do release(name, (name:gsub(':', '-signal:', 1)), 1000) end
    return #names";

/// The hash of python-redis-lock's script that releases a lock.
const UNLOCK_HASH: &str = "90da91872223f85eb1376a17e3c4df21ace8c54b";

const SCRIPTS: [(&str, &str, &str); 4] = [
    ("741eab638ba93ed71020bb821c45c022d0fa02c4", WINDOW, HIT_WINDOW),
    ("ad795214f59fe26d6fdec07973836dd16586f5ec", WINDOW, READ_WINDOW),
    (UNLOCK_HASH, LOCK, UNLOCK),
    ("b121d3548d693116c3851b63befe947e49f28c7c", LOCK, RESET_ALL_LOCKS),
];

/// Returns the script that runs in place of the one with this hash.
pub(super) fn find(cx: &Context<'_>, sha1: Sha1) -> Option<Arc<Script>> {
    static COMPILED: LazyLock<[HashMap<Sha1, Arc<Script>>; 2]> = LazyLock::new(|| {
        [false, true].map(|has_lists| {
            compile_all(
                SCRIPTS.map(|(hash, library, body)| (hash, format!("local has_lists = {has_lists} {library} {body}"))),
            )
        })
    });
    let without_lists = COMPILED[0].get(&sha1)?;
    if has_lists(cx) { COMPILED[1].get(&sha1).cloned() } else { Some(without_lists.clone()) }
}

/// Returns whether a script, given by its hash or its text, is a python-redis-lock script whose `KEYS[2]` is the list
/// on which waiting clients are signalled.
pub(super) fn takes_lock_signal(script: &[u8]) -> bool {
    let sha1 = Sha1::parse(script).unwrap_or_else(|| Sha1::of(script));
    [UNLOCK_HASH, PROLONG_HASH].contains(&sha1.to_string().as_str())
}

fn has_lists(cx: &Context<'_>) -> bool {
    cx.cache.runs_programs(cx.session.namespace())
}
