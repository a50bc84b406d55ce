//! The inputs of a transaction: its commands, its watched keys, and the request's caller and limits.

use std::time::Duration;

use ringhold_commands::{CommandSpec, Protocol};
use ringhold_model::{
    Version,
    wire::{Action, Code, Condition, PROGRAM_COMMANDS_MAX, Program, append_command},
};
use ringhold_rpc::Deadline;

use crate::cache::{Access, Caller};

/// The size in bytes at which a program accepts no further commands.
const PROGRAM_BYTES: usize = 4 << 20;

/// A data command with its arguments. The front end has checked its arity, the caller's scopes and the length of its keys.
#[derive(Clone, Debug)]
pub struct Command<'a> {
    /// The command's entry in the command table.
    pub spec: &'static CommandSpec,
    /// The arguments after the command's name.
    pub args: Vec<&'a [u8]>,
    /// The namespace of the command's keys.
    pub namespace: &'a str,
    /// The namespace that `COPY … DB` names, if the caller has that database.
    pub copy_namespace: Option<&'a str>,
}

impl<'a> Command<'a> {
    /// Returns the command's keys, each with its namespace.
    pub fn keys(&self) -> impl Iterator<Item = (&'a str, &'a [u8])> {
        let namespace = |at| self.copy_namespace.filter(|_| at == 1).unwrap_or(self.namespace);
        self.spec.keys.of(&self.args).enumerate().map(move |(at, key)| (namespace(at), *key))
    }

    /// Returns the command's key if it has exactly one, in which case that key's owner can run the command.
    pub fn only_key(&self) -> Option<&'a [u8]> {
        let mut keys = self.keys();
        let first = keys.next()?;
        keys.all(|other| other == first).then_some(first.1)
    }
}

/// A key that must not have changed when a transaction runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Watched {
    /// The namespace of the key.
    pub namespace: String,
    /// The key's text.
    pub key: String,
    /// The version that the client has seen; `None` if the key was missing.
    pub version: Option<Version>,
}

/// The caller and the limits of a request.
#[derive(Clone, Copy, Debug)]
pub struct Terms<'a> {
    /// The client.
    pub caller: &'a Caller,
    /// The request's deadline. It is extended for a large transaction that makes progress.
    pub deadline: Deadline,
    /// The timeout of one round trip.
    pub timeout: Duration,
    /// The largest string that a command may build, in bytes.
    pub value_bytes_max: usize,
}

/// Commands on one key, packed for its owner.
#[derive(Debug)]
pub struct CommandProgram {
    packed: Vec<u8>,
    commands: usize,
    is_write: bool,
    is_removal: bool,
    is_access: bool,
    protocol: Protocol,
    seed: u64,
    value_bytes_max: usize,
}

impl CommandProgram {
    /// Creates an empty program whose replies use `protocol`.
    pub fn new(protocol: Protocol, value_bytes_max: usize) -> Self {
        let (packed, seed) = (Vec::with_capacity(128), rand::random());
        Self {
            packed,
            commands: 0,
            is_write: false,
            is_removal: false,
            is_access: false,
            protocol,
            seed,
            value_bytes_max,
        }
    }

    /// Returns whether another command may be appended.
    pub fn has_room(&self) -> bool {
        self.commands < PROGRAM_COMMANDS_MAX && self.packed.len() < PROGRAM_BYTES
    }

    /// Appends a command. `now_ms` returns the nodes' time, by which they will judge an expiry.
    pub fn push(&mut self, spec: &CommandSpec, args: &[impl AsRef<[u8]>], now_ms: impl FnOnce() -> u64) {
        append_command(&mut self.packed, spec.name, args);
        self.commands += 1;
        self.is_write |= spec.is_write();
        self.is_removal |= spec.is_removal(args, now_ms);
        self.is_access |= spec.is_access;
    }

    /// Returns whether any of the program's commands may write.
    pub const fn is_write(&self) -> bool {
        self.is_write
    }

    /// Returns the access that the program needs if it runs without conditions.
    pub const fn access(&self) -> Access {
        match self {
            Self { is_removal: true, .. } => Access::Remove,
            Self { is_write: true, .. } => Access::Change,
            _ => Access::Read,
        }
    }

    /// Returns the action that runs the program if the conditions `when` hold.
    pub fn action(&self, when: Vec<Condition>) -> Action<'_> {
        let program = self.program();
        if self.is_write || !when.is_empty() { Action::Run { n: 0, program, when } } else { Action::Query(program) }
    }

    pub(super) fn program(&self) -> Program<'_> {
        Program {
            code: Code::Commands(&self.packed),
            is_resp3: self.protocol == Protocol::Resp3,
            is_access: self.is_access,
            seed: self.seed,
            value_bytes_max: self.value_bytes_max as u64,
        }
    }
}
