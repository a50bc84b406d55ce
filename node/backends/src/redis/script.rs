//! The Lua scripts that compare stamps on the server, and the decoding of their errors.

use redis::{RedisError, Value, parse_redis_value};

/// Builds a script that returns 0 if the key holds a row of the same cluster with a newer stamp than `$new`, and
/// otherwise runs `$rest`.
///
/// In every encoding, the stamp is in bytes 8 to 55, and its first 16 digits are the cluster's id. Stamps are compared
/// byte by byte, because Lua's `>` uses the server's locale, in which `aa` may sort after `b`.
macro_rules! unless_newer {
    ($new:literal, $rest:literal) => {
        concat!(
            "local there, new = redis.call('GETRANGE', KEYS[1], 8, 55), ",
            $new,
            r#"
            if #there == 48 and there ~= new and string.sub(there, 1, 16) == string.sub(new, 1, 16) then
                local at = 17
                while string.byte(there, at) == string.byte(new, at) do at = at + 1 end
                if string.byte(there, at) > string.byte(new, at) then return 0 end
            end
            "#,
            $rest
        )
    };
}

/// The script that stores a row. KEYS: the key. ARGV: the body, and the TTL in milliseconds or 0.
pub(super) const PUT: &str = unless_newer!(
    "string.sub(ARGV[1], 9, 56)",
    "if ARGV[2] == '0' then redis.call('SET', KEYS[1], ARGV[1])
    else redis.call('SET', KEYS[1], ARGV[1], 'PX', ARGV[2]) end
    return 1"
);

/// The script that deletes a row. KEYS: the key. ARGV: the stamp.
pub(super) const DELETE: &str = unless_newer!("ARGV[1]", "return redis.call('DEL', KEYS[1])");

/// Like [`DELETE`], but only for a row with exactly that stamp.
pub(super) const DELETE_UNCHANGED: &str =
    "if redis.call('GETRANGE', KEYS[1], 8, 55) ~= ARGV[1] then return 0 end return redis.call('DEL', KEYS[1])";

/// The script that checks whether writes are admitted. KEYS: a key that does not exist, so that nothing is stored.
pub(super) const EMPTY_WRITE: &str = "redis.call('SET', KEYS[1], '', 'XX') return 1";

/// Extracts the error of the command that failed inside a script. Redis up to 6.2 wraps it in another error: `ERR Error
/// running script (call to f_…): @user_script:3: @user_script: 3: -READONLY You can't write against a read only
/// replica.`
pub(super) fn unwrap_script_error(error: RedisError) -> RedisError {
    let text = error.detail().filter(|text| text.starts_with("Error running script"));
    let Some((_, own)) = text.and_then(|text| text.split_once(": -")) else { return error };
    match parse_redis_value(format!("-{own}\r\n").as_bytes()) {
        Ok(Value::ServerError(own)) => own.into(),
        Err(own) if own.code().is_some() => own,
        _ => error,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{error::Error, redis::failed};

    #[test]
    fn an_error_in_a_script_is_that_of_its_command() {
        let told = |text: &str| {
            let wrapped = "ERR Error running script (call to f_b31a): @user_script:3: @user_script: 3: ";
            let errors = ["", wrapped].map(|around| {
                let before = if around.is_empty() { "" } else { "-" };
                match parse_redis_value(format!("-{around}{before}{text}\r\n").as_bytes()) {
                    Ok(Value::ServerError(error)) => unwrap_script_error(error.into()),
                    other => panic!("{other:?}"),
                }
            });
            assert_eq!(errors[0].kind(), errors[1].kind(), "{text}");
            let [plain, wrapped] = errors.map(failed);
            assert_eq!(plain, wrapped);
            wrapped
        };
        for away in [
            "LOADING Redis is loading the dataset in memory",
            "CLUSTERDOWN The cluster is down",
            "MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'.",
        ] {
            assert!(matches!(told(away), Error::Down(_)), "{away}");
        }
        for refused in [
            "READONLY You can't write against a read only replica.",
            "OOM command not allowed when used memory > 'maxmemory'.",
            "NOREPLICAS Not enough good replicas to write.",
            "MISCONF Redis is configured to save RDB snapshots, but it's currently unable to persist to disk.",
            "MOVED 3999 127.0.0.1:6381",
        ] {
            assert!(matches!(told(refused), Error::Refused(text) if !text.contains("script")), "{refused}");
        }
    }
}
