//! Plays a sequence on Redis and on a cluster, and pairs up the replies.

use std::{
    collections::VecDeque,
    net::SocketAddr,
    time::{Duration, Instant},
};

use ringhold_harness::resp::{BlockingClient, Value};

use super::notation::{Command, Step, written};

/// The databases that sequences use.
const DATABASES: [&str; 2] = ["0", "1"];

/// A command with both replies. A pub/sub message has an empty command.
#[derive(Clone, Debug)]
pub struct Exchange {
    pub command: Command,
    pub redis: Value,
    pub cluster: Value,
}

/// The result of playing a sequence on both servers.
pub struct Transcript {
    /// The exchanges in order. An `EXEC` that succeeded on both servers is replaced by its commands.
    pub exchanges: Vec<Exchange>,
    /// The allowed difference for a key with a relative TTL. It is the time that both servers took to play the sequence.
    pub slack: Duration,
}

/// The two servers that are compared.
#[derive(Clone, Copy)]
pub struct Pair {
    pub redis: SocketAddr,
    pub cluster: SocketAddr,
}

impl Pair {
    /// Empties both servers, plays the steps on each, and then reads all their keys.
    pub fn play(self, steps: &[Step]) -> Transcript {
        let steps: Vec<Step> = steps.iter().map(with_listings).collect();
        let start = Instant::now();
        let [redis, cluster] = [self.redis, self.cluster].map(|address| play(address, &steps));
        let mut exchanges = pair_up(redis, cluster);
        let inspection = inspection(self.redis);
        let [redis, cluster] =
            [self.redis, self.cluster].map(|address| BlockingClient::connect(address).pipeline(&inspection));
        let replies = inspection.into_iter().zip(redis).zip(cluster);
        exchanges.extend(replies.map(|((command, redis), cluster)| Exchange { command, redis, cluster }));
        Transcript { exchanges, slack: start.elapsed() }
    }
}

/// A reply, with the step, connection and command that it belongs to.
pub struct Reply {
    /// The index of the step that read it.
    pub step: usize,
    connection: usize,
    command: Command,
    pub value: Value,
}

/// Empties a server and plays the steps on two new connections.
pub fn play(address: SocketAddr, steps: &[Step]) -> Vec<Reply> {
    empty(address);
    let mut connections = [(); 2].map(|()| (BlockingClient::connect(address), VecDeque::new()));
    let mut replies = Vec::new();
    for (index, step) in steps.iter().enumerate() {
        let (connection, unanswered) = &mut connections[step.connection];
        connection.send(&step.commands);
        unanswered.extend(step.commands.iter().cloned());
        for _ in 0..if step.is_deferred { 0 } else { step.commands.len().max(1) } {
            let (command, value) = (unanswered.pop_front().unwrap_or_default(), connection.read());
            assert_ne!(value, Value::Late, "no reply to `{command}` in:\n{}", written(&steps[..=index]));
            replies.push(Reply { step: index, connection: step.connection, command, value });
        }
    }
    replies
}

/// Deletes all keys. On a cluster this is much faster than `FLUSHALL`, which goes through the Raft log.
fn empty(address: SocketAddr) {
    let mut connection = BlockingClient::connect(address);
    for database in DATABASES {
        let keys = keys(&mut connection, database);
        if !keys.is_empty() {
            let deleted = connection.call(keys.iter().fold(Command::new("DEL"), Command::arg));
            assert_eq!(deleted, Value::Integer(keys.len() as i64), "DEL removes the keys that KEYS listed");
        }
    }
}

/// Selects a database and lists its keys.
fn keys(connection: &mut BlockingClient, database: &str) -> Vec<Vec<u8>> {
    let replies = connection.pipeline(&[Command::new("SELECT").arg(database), Command::new("KEYS *")]);
    assert!(matches!(replies[1], Value::Aggregate(..)), "KEYS failed: {}", replies[1]);
    let mut keys: Vec<_> = replies[1].elements().iter().map(|key| key.bytes().to_vec()).collect();
    keys.sort();
    keys
}

/// Returns the commands that read all data that Redis currently holds.
fn inspection(redis: SocketAddr) -> Vec<Command> {
    let (mut connection, mut commands) = (BlockingClient::connect(redis), Vec::new());
    for database in DATABASES {
        commands.extend([Command::new("SELECT").arg(database), Command::new("KEYS *")]);
        for key in keys(&mut connection, database) {
            let kind = connection.call(Command::new("TYPE").arg(&key));
            commands.extend([listing(kind.bytes(), &key), Command::new("PEXPIRETIME").arg(&key)]);
        }
    }
    commands
}

/// Returns the command that reads the whole content of a key of this type.
fn listing(kind: &[u8], key: &[u8]) -> Command {
    match kind {
        b"hash" => Command::new("HGETALL").arg(key),
        b"set" => Command::new("SMEMBERS").arg(key),
        b"zset" => Command::new("ZRANGE").arg(key).arg("0").arg("-1").arg("WITHSCORES"),
        b"list" => Command::new("LRANGE").arg(key).arg("0").arg("-1"),
        _ => Command::new("GET").arg(key),
    }
}

/// Inserts a listing before each command that chooses at random, so that the rules can check the choice against the
/// candidates.
///
/// `SPOP` is also followed by a listing of the remaining members, and by a `DEL` that makes both servers equal again. A
/// command with a lexicographic range is preceded by a listing too, which shows whether all scores are equal.
fn with_listings(step: &Step) -> Step {
    // List the key's content before and after a write that may store the value that is already there. A cluster's
    // `WATCH` does not notice such a write, unlike that of Redis, so the comparison must know whether it happened.
    if let [write] = &step.commands[..]
        && let Some(key) = write.0.get(1)
        && let Some(kind) = rewritten_type(write)
    {
        return Step { commands: vec![listing(kind, key), write.clone(), listing(kind, key)], ..*step };
    }
    let commands =
        step.commands.iter().cloned().flat_map(|command| match (&command.name()[..], command.0.get(1).cloned()) {
            ("RANDOMKEY", _) => vec![Command::new("KEYS *"), command],
            ("HRANDFIELD", Some(key)) => vec![listing(b"hash", &key), command],
            ("SRANDMEMBER", Some(key)) => vec![listing(b"set", &key), command],
            ("ZRANDMEMBER", Some(key)) => vec![listing(b"zset", &key), command],
            ("SPOP", Some(key)) => {
                vec![listing(b"set", &key), command, listing(b"set", &key), Command::new("DEL").arg(key)]
            }
            (name, Some(key)) if is_lexicographic(&command) => {
                let source = command.0.get(2).filter(|_| name == "ZRANGESTORE").unwrap_or(&key);
                vec![listing(b"zset", source), command]
            }
            _ => vec![command],
        });
    Step { commands: commands.collect(), ..*step }
}

/// Returns the type that the command writes, if a cluster skips this command when it would change nothing.
pub fn rewritten_type(command: &Command) -> Option<&'static [u8]> {
    match &command.name()[..] {
        "APPEND" => Some(b"string"),
        "SET" if command.has("EXAT") || command.has("PXAT") => Some(b"string"),
        "HSET" | "HMSET" | "HINCRBY" | "HINCRBYFLOAT" => Some(b"hash"),
        "LSET" | "LTRIM" => Some(b"list"),
        _ => None,
    }
}

/// Returns whether the command selects members of a sorted set by a lexicographic range.
pub fn is_lexicographic(command: &Command) -> bool {
    command.is("ZLEXCOUNT ZRANGEBYLEX ZREVRANGEBYLEX ZREMRANGEBYLEX")
        || (command.is("ZRANGE ZRANGESTORE") && command.has("BYLEX"))
}

fn pair_up(redis: Vec<Reply>, cluster: Vec<Reply>) -> Vec<Exchange> {
    let (mut exchanges, mut queues) = (Vec::new(), [Vec::new(), Vec::new()]);
    for (Reply { connection, command, value: redis, .. }, Reply { value: cluster, .. }) in
        redis.into_iter().zip(cluster)
    {
        let queue = &mut queues[connection];
        match (&redis, &cluster) {
            (Value::Status(status), _) if status == b"QUEUED" => queue.push(command.clone()),
            (Value::Aggregate(b'*', redis), Value::Aggregate(b'*', cluster))
                if command.is("EXEC") && redis.len() == cluster.len() =>
            {
                let replies = queue.drain(..).zip(redis.iter().cloned()).zip(cluster.iter().cloned());
                exchanges.extend(replies.map(|((command, redis), cluster)| Exchange { command, redis, cluster }));
                continue;
            }
            _ if command.is("EXEC DISCARD RESET") => queue.clear(),
            _ => {}
        }
        exchanges.push(Exchange { command, redis, cluster });
    }
    exchanges
}
