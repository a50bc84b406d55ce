//! Built-in Lua implementations for the script hashes that client libraries call without loading the scripts.
//!
//! Routers of release `1f45d4b` recognise these hashes and store nothing when a client loads one of them. Such a client
//! keeps sending `EVALSHA`, and some clients never load a script again. Each script here has the same interface as the
//! library's script. If a client sends the script's text, that text runs instead.

use std::{
    collections::HashMap,
    sync::{Arc, LazyLock},
};

use ringhold_script::{Script, Sha1};

/// Deletes the lock `KEYS[1]` if it holds the token `ARGV[1]`.
const RELEASE: &str = "return redis.call('GET', KEYS[1]) == ARGV[1] and redis.call('DEL', KEYS[1]) or 0";

/// Gives the lock a TTL of `ARGV[2]` milliseconds.
const RENEW: &str = "
    if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end
    return ARGV[2] + 0 <= 0 and 1 or redis.call('PEXPIRE', KEYS[1], ARGV[2])";

/// Sets the lock's TTL like [`RENEW`], but adds the remaining TTL if `ARGV[3]` is 0, and fails for a lock without a
/// TTL.
const EXTEND: &str = "
    local remaining = redis.call('GET', KEYS[1]) == ARGV[1] and redis.call('PTTL', KEYS[1]) or -1
    if remaining < 0 then return 0 end
    local ttl = ARGV[2] + (ARGV[3] == '0' and remaining or 0)
    return ttl <= 0 and 1 or redis.call('PEXPIRE', KEYS[1], ttl)";

/// Gives the lock a TTL of `ARGV[2]` seconds. Returns 0, or 1 if the token is wrong, or 2 if the lock has no TTL.
const PROLONG: &str = "
    local status = redis.call('GET', KEYS[1]) ~= ARGV[1] and 1 or redis.call('PTTL', KEYS[1]) < 0 and 2 or 0
    if status == 0 then redis.call('EXPIRE', KEYS[1], ARGV[2]) end
    return status";

/// Adds `ARGV[1]` to a counter, which gets a TTL of `ARGV[2]` milliseconds when it is created.
const COUNT_MILLISECONDS: &str = "
    redis.call('SET', KEYS[1], 0, 'NX', 'PX', math.max(ARGV[2], 1))
    return redis.call('INCRBY', KEYS[1], ARGV[1])";

/// Adds `ARGV[2]` to a counter, which gets a TTL of `ARGV[1]` seconds when it is created.
const COUNT_SECONDS: &str = "
    redis.call('SET', KEYS[1], 0, 'NX', 'PX', math.max(ARGV[1] * 1000, 1))
    return redis.call('INCRBY', KEYS[1], ARGV[2])";

/// Deletes the keys that match the pattern `KEYS[1]`, and returns their number.
const CLEAR: &str = "
    local cursor, deleted = 0, 0
    repeat
        local page = redis.call('SCAN', cursor, 'MATCH', KEYS[1], 'COUNT', 1000)
        cursor = page[1]
        deleted += page[2][1] and redis.call('UNLINK', unpack(page[2])) or 0
    until cursor == '0'
    return deleted";

/// Prepends the Lua function `windows` to a script of a sliding-window rate limiter. The function returns the count and
/// TTL of the previous window's counter `KEYS[1]`, and of the current window's counter `KEYS[2]`. A counter lives for
/// two windows, and becomes the previous one when less than a window of its TTL is left.
macro_rules! with_windows {
    ($body:literal) => {
        concat!(
            "local function windows(length)
                local ttl = redis.call('PTTL', KEYS[2])
                if 0 < ttl and ttl < length then
                    redis.call('SET', KEYS[1], redis.call('SET', KEYS[2], 0, 'GET', 'PX', ttl + length), 'PX', ttl)
                    ttl += length
                end
                return redis.call('GET', KEYS[1]), redis.call('PTTL', KEYS[1]), redis.call('GET', KEYS[2]), ttl
            end",
            $body
        )
    };
}

/// Returns the counts and TTLs of a rate limiter's previous and current windows, which are `ARGV[1]` seconds long.
const READ_SLIDING_WINDOW: &str = with_windows!(" return {windows(ARGV[1] * 1000)}");

/// Adds `ARGV[3]` hits to a sliding-window rate limiter, unless its count would exceed `ARGV[1]`. The window is
/// `ARGV[2]` seconds long, and the previous window's hits count in proportion to its overlap.
const HIT_SLIDING_WINDOW: &str = with_windows!(
    "
    local room, length = ARGV[1] - ARGV[3], ARGV[2] * 1000
    if room < 0 then return false end
    local previous, previous_ttl, current = windows(length)
    if (previous or 0) * math.max(previous_ttl, 0) // length + (current or 0) > room then return false end
    redis.call('INCRBY', KEYS[2], ARGV[3])
    if not current then redis.call('PEXPIRE', KEYS[2], 2 * length) end
    return true"
);

/// Records the result `ARGV[2]` of the task `ARGV[1]` in a Celery chord (a group of tasks with a callback), ignoring
/// duplicates. The caller that adds the last result claims the callback with the token `ARGV[8]`.
const ADD_CHORD_RESULT: &str = "
    local results, difference, size, seen, group, claim = unpack(KEYS)
    if redis.call('GET', claim) == 'done' then return {-1, 0, 0, 0} end
    local is_ordered, part = ARGV[3] == '1', ARGV[1] .. ':' .. ARGV[4]
    local add = is_ordered and {'ZADD', results, ARGV[4], ARGV[2]} or {'RPUSH', results, ARGV[2]}
    if redis.call('SMISMEMBER', seen, part)[1] == 0 then
        redis.call(unpack(add))
        redis.call('SADD', seen, part)
    end
    for index = 1, ARGV[5] + 0 > 0 and 5 or 0 do
        local seconds = ARGV[KEYS[index] == group and 6 or 5]
        if seconds + 0 > 0 then redis.call('EXPIRE', KEYS[index], seconds) end
    end
    local count, totals = redis.call(is_ordered and 'ZCARD' or 'LLEN', results), redis.call('MGET', difference, size)
    local is_complete = totals[2] and count == totals[2] + (totals[1] or 0)
    return {count, totals[1], totals[2], is_complete and redis.call('SET', claim, ARGV[8], 'NX', 'EX', ARGV[7]) and 1 or 0}";

/// Finishes a Celery chord (a group of tasks with a callback) if its claim `KEYS[1]` contains the token `ARGV[1]`.
/// Deletes the other keys, and marks the chord as done for `ARGV[2]` seconds.
const END_CHORD: &str = "
    if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end
    if (tonumber(ARGV[2]) or 0) > 0 then redis.call('SETEX', KEYS[1], ARGV[2], 'done') end
    redis.call('UNLINK', unpack(KEYS, 2))
    return 1";

/// Renews the claim `KEYS[1]` on the callback of a Celery chord for `ARGV[2]` seconds. An expired claim is taken again
/// if the chord's size key `KEYS[2]` still exists.
const HOLD_CHORD: &str = "
    local owner = redis.call('GET', KEYS[1]) or redis.call('EXISTS', KEYS[2]) == 1 and ARGV[1]
    if owner ~= ARGV[1] then return 0 end
    redis.call('SET', KEYS[1], owner, 'PX', math.max(ARGV[2] * 1000, 1))
    return 1";

/// Invalidates a Symfony cache tag: deletes each key that consists of the prefix `ARGV[1]` and a member of the set
/// `KEYS[1]`. The reply looks like an empty last page of `SSCAN`.
const EMPTY_TAG: &str = "
    while true do
        local names, keys = redis.call('SRANDMEMBER', KEYS[1], 2000), {}
        if #names == 0 then return {'0', {}} end
        for index, name in names do keys[index] = ARGV[1] .. name end
        redis.call('UNLINK', unpack(keys))
        redis.call('SREM', KEYS[1], unpack(names))
    end";

/// Deletes a Symfony cache item and returns its tags. In the value, the tags follow a 13-byte header whose last three
/// bytes are their length.
const TAKE_TAGS: &str = r"
    local value = redis.call('GETDEL', KEYS[1]) or ''
    if not value:find('^\157....%z..._....') then return '' end
    return value:sub(14, 13 + struct.unpack('>I3', value, 11))";

/// The hash of python-redis-lock's script that extends a lock.
pub(super) const PROLONG_HASH: &str = "fed16109024d968d9496e4140fe1355bac05ebff";

const SCRIPTS: &[(&str, &str)] = &[
    // redis-py
    ("c3f8721cbb97f72bc19e972846bd7aaf91901658", RELEASE),
    ("f335028e570b0f7f958d558097d9857b8dd9b09b", EXTEND),
    ("86adac77e1e4eac7090cbbe12386ad98a2b4124c", RENEW),
    // phpredis
    ("b70c2384248f88e6b75b9f89241a180f856ad852", RELEASE),
    // cashews
    ("b948f76fda6b97319d3426a2fb42b0d4f02c7146", RELEASE),
    ("0f8a745c1b5efe281bd1299ea0d1b2994c6ae601", COUNT_MILLISECONDS),
    // python-redis-lock
    (PROLONG_HASH, PROLONG),
    // limits
    ("f2994557f1daca13bfef97c2a31ca4b174e031ca", CLEAR),
    ("628bd136a573a06b346879695681af12ccef300f", COUNT_SECONDS),
    ("e8ac2a60cb040b0dbb56815a1e9c6fd032ce62e7", HIT_SLIDING_WINDOW),
    ("e7a0a27d4101baabb124af209bb0245197a359a1", READ_SLIDING_WINDOW),
    // Celery
    ("b8fc152c83a7e634103ccebd49dcd3146a8f4366", ADD_CHORD_RESULT),
    ("59d7aab41242d82196947ba8926cab712416da4f", END_CHORD),
    ("dc87180d6bcb7f73c7275eb0fe7a70baf0a8b7c7", HOLD_CHORD),
    // Symfony
    ("43d401bd2bd0ad864c3ca221512cda1b6215ec23", EMPTY_TAG),
    ("04907746998413a590f8f9d3fa941875bd85c6a8", TAKE_TAGS),
];

/// Returns the built-in script for a hash, if there is one.
pub(super) fn find(sha1: Sha1) -> Option<Arc<Script>> {
    static COMPILED: LazyLock<HashMap<Sha1, Arc<Script>>> = LazyLock::new(|| compile_all(SCRIPTS.iter().copied()));
    COMPILED.get(&sha1).cloned()
}

/// Compiles a table that maps the libraries' hashes to built-in script texts.
pub(super) fn compile_all<T: AsRef<[u8]>>(
    scripts: impl IntoIterator<Item = (&'static str, T)>,
) -> HashMap<Sha1, Arc<Script>> {
    let compile = |(hash, text): (&str, T)| {
        let sha1 = Sha1::parse(hash.as_bytes()).expect("the table has valid hashes");
        (sha1, Arc::new(Script::compile(text.as_ref()).expect("the table has valid Lua")))
    };
    scripts.into_iter().map(compile).collect()
}
