//! The context of a running command: its keyspace, the time, a random seed and the limits.

use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::Keyspace;

/// The time, random seed and limits of a command. They are passed in so that commands are deterministic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Environment {
    /// The Unix time in milliseconds. It does not advance during a transaction.
    pub now_ms: u64,
    /// The seed of [`Context::random_below`].
    pub seed: u64,
    /// The maximum size of a string that a command may build, in bytes (`CACHE_MAX_VALUE_SIZE`).
    pub value_bytes_max: usize,
}

impl Environment {
    /// Returns the environment for the next command of a transaction or script, which has a new random seed.
    pub fn next(self) -> Self {
        Self { seed: xxh3_64_with_seed(b"next", self.seed), ..self }
    }
}

/// The state of one running command.
pub struct Context<'a> {
    /// The keys that the command reads and writes.
    pub keyspace: &'a mut dyn Keyspace,
    /// The command's name in lower case, for error messages.
    pub name: &'static str,
    /// The time, the seed and the limits.
    pub environment: Environment,
    draws: u64,
}

impl<'a> Context<'a> {
    pub(crate) fn new(keyspace: &'a mut dyn Keyspace, name: &'static str, environment: Environment) -> Self {
        Self { keyspace, name, environment, draws: 0 }
    }

    /// Draws a pseudo-random number below `bound`.
    pub(crate) fn random_below(&mut self, bound: u64) -> u64 {
        self.draws += 1;
        let bits = xxh3_64_with_seed(&self.draws.to_le_bytes(), self.environment.seed);
        ((u128::from(bits) * u128::from(bound)) >> 64) as u64
    }
}
