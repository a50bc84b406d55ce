//! The command table: one row for each data command.

use std::{collections::HashMap, sync::LazyLock};

use crate::{Blocking, Context, Environment, Error, Keyspace, Reply, TimeUnit, data, events::Naming};

/// The arguments of a command, without its name.
pub type Args<'a> = [&'a [u8]];

/// The implementation of a command. The number of arguments has been checked against the arity.
pub(crate) type Function = fn(&mut Context<'_>, &Args<'_>, &mut Reply) -> Result<(), Error>;

/// The scopes that a command needs for its keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Permission {
    /// The command only reads.
    Read,
    /// The command writes. Its reply may reveal whether a key or member existed and how many members or bytes there
    /// are, but no stored content.
    Write,
    /// The command writes, and also returns or copies stored content.
    ReadWrite,
}

/// The positions of a command's keys, counting its name as position 0 as `COMMAND INFO` does.
#[derive(Clone, Copy, Debug)]
pub struct Keys {
    /// The position of the first fixed key, or 0 if there is none.
    pub first: i16,
    /// The position of the last fixed key. Negative values count from the end.
    pub last: i16,
    /// The distance from one key to the next.
    pub step: i16,
    /// The position of a `numkeys` argument that is followed by that many keys, or 0 if there is none.
    pub count_at: u8,
}

impl Keys {
    /// The command has no keys.
    pub const NONE: Self = Self::fixed(0, 0, 0);
    /// The first argument is the only key.
    pub const FIRST: Self = Self::fixed(1, 1, 1);
    /// The first two arguments are keys.
    pub(crate) const PAIR: Self = Self::fixed(1, 2, 1);
    /// Every other argument is a key, starting with the first.
    pub(crate) const EVERY_OTHER: Self = Self::fixed(1, -1, 2);
    /// All arguments are keys.
    pub const ALL: Self = Self::fixed(1, -1, 1);

    /// Describes keys at fixed positions.
    pub const fn fixed(first: i16, last: i16, step: i16) -> Self {
        Self { first, last, step, count_at: 0 }
    }

    /// Adds the keys that follow a `numkeys` argument at position `count_at`.
    pub const fn and_counted_at(self, count_at: u8) -> Self {
        Self { count_at, ..self }
    }

    /// Returns the keys among `args`, which do not include the command's name. An invalid `numkeys` contributes no
    /// keys.
    pub fn of<T: AsRef<[u8]>>(self, args: &[T]) -> impl Iterator<Item = &T> {
        let end = if self.last < 0 { args.len() as i64 + 1 + i64::from(self.last) } else { self.last.into() };
        let end = usize::try_from(end).unwrap_or(0).min(args.len());
        let fixed = usize::try_from(self.first - 1).ok().and_then(|first| args.get(first..end));
        let step = self.step.max(1) as usize;
        let counted = usize::from(self.count_at).checked_sub(1).and_then(|at| {
            let count: usize = std::str::from_utf8(args.get(at)?.as_ref()).ok()?.parse().ok()?;
            args[at + 1..].get(..count.checked_mul(step)?)
        });
        fixed.unwrap_or_default().iter().step_by(step).chain(counted.unwrap_or_default().iter().step_by(step))
    }
}

/// A row of the command table.
#[derive(Clone, Copy, Debug)]
pub struct CommandSpec {
    /// The command's name in lower case.
    pub name: &'static str,
    /// The number of arguments including the name; a negative number is a minimum.
    pub arity: i16,
    /// The positions of the command's keys.
    pub keys: Keys,
    /// Whether the command counts as an access to its keys, for eviction and for the hit rate.
    pub is_access: bool,
    /// Whether only the primary may serve this read. This is set for commands that return an absolute expiry time,
    /// which on other replicas is later by the replication delay.
    pub needs_primary: bool,
    /// Whether the command moves data from its first key to another key. The first key is then committed last, so that
    /// a failure between the two commits cannot lose the data.
    pub moves_data: bool,
    /// The keys and timeout of a blocking command. The command's function makes one attempt and never waits.
    pub blocking: Option<Blocking>,
    permission: Permission,
    returns_content: Option<fn(&Args<'_>) -> bool>,
    function: Function,
}

/// Creates a row of the command table.
pub(crate) const fn command(
    name: &'static str,
    arity: i16,
    permission: Permission,
    keys: Keys,
    function: Function,
) -> CommandSpec {
    CommandSpec {
        name,
        arity,
        keys,
        is_access: true,
        needs_primary: false,
        moves_data: false,
        blocking: None,
        permission,
        returns_content: None,
        function,
    }
}

impl CommandSpec {
    /// Marks a write command that reveals stored content if `condition` holds for its arguments, as in `SET … GET`. The
    /// command then needs the scope `read` too.
    pub(crate) const fn returns_content_if(self, condition: fn(&Args<'_>) -> bool) -> Self {
        Self { returns_content: Some(condition), ..self }
    }

    /// Marks a command that does not count as an access to its key, such as `TTL`.
    pub(crate) const fn without_access(self) -> Self {
        Self { is_access: false, ..self }
    }

    /// Sets [`CommandSpec::needs_primary`].
    pub(crate) const fn at_primary(self) -> Self {
        Self { needs_primary: true, ..self }
    }

    /// Sets [`CommandSpec::moves_data`].
    pub(crate) const fn moving_data(self) -> Self {
        Self { moves_data: true, ..self }
    }

    /// Sets [`CommandSpec::blocking`].
    pub(crate) const fn waiting(self, blocking: Blocking) -> Self {
        Self { blocking: Some(blocking), ..self }
    }

    /// Returns the permission that the command needs with these arguments.
    pub fn permission(&self, args: &Args<'_>) -> Permission {
        if self.returns_content.is_some_and(|condition| condition(args)) {
            Permission::ReadWrite
        } else {
            self.permission
        }
    }

    /// Returns whether the command counts as a hit or a miss: it is a read, or a write that is also a `GET` or `HMGET`.
    pub fn is_lookup(&self, args: &Args<'_>) -> bool {
        match self.permission {
            Permission::Read => self.is_access,
            Permission::Write => {
                self.name == "set" && args.iter().skip(2).any(|word| word.eq_ignore_ascii_case(b"get"))
            }
            Permission::ReadWrite => matches!(self.name, "getex" | "getdel" | "getset" | "hgetex" | "hgetdel"),
        }
    }

    /// Returns whether the command deletes its keys unconditionally. An expiry that has passed at `now_ms` does that too.
    pub fn is_removal(&self, args: &[impl AsRef<[u8]>], now_ms: impl FnOnce() -> u64) -> bool {
        let (unit, time) = match (self.name, args) {
            ("del" | "unlink", _) | ("getdel" | "delex", [_]) => return true,
            ("expire", [_, time]) => (TimeUnit::SECONDS, time),
            ("pexpire", [_, time]) => (TimeUnit::MILLIS, time),
            ("expireat", [_, time]) => (TimeUnit::UNIX_SECONDS, time),
            ("pexpireat", [_, time]) => (TimeUnit::UNIX_MILLIS, time),
            _ => return false,
        };
        matches!(unit.future_expiry(time.as_ref(), now_ms(), self.name), Ok(None))
    }

    /// Returns the group in which `COMMAND DOCS` lists the command.
    pub fn group(&self) -> &'static str {
        let has_it = |(_, rows): &&(&str, &[Self])| rows.iter().any(|row| row.name == self.name);
        data::TABLES.iter().find(has_it).map_or("generic", |(group, _)| group)
    }

    /// Returns whether the command may change data.
    pub const fn is_write(&self) -> bool {
        !matches!(self.permission, Permission::Read)
    }

    /// Returns whether the command accepts this number of arguments, not counting its name.
    pub const fn takes(&self, args: usize) -> bool {
        let arity = self.arity.unsigned_abs() as usize;
        if self.arity < 0 { args + 1 >= arity } else { args + 1 == arity }
    }

    /// Runs the command and appends exactly one reply, which may be an error reply.
    ///
    /// # Errors
    /// Fails only with [`Error::INTERRUPTED`], in which case nothing has been appended.
    pub fn run(
        &self,
        keyspace: &mut dyn Keyspace,
        environment: Environment,
        args: &Args<'_>,
        reply: &mut Reply,
    ) -> Result<(), Error> {
        let mark = reply.out.len();
        let mut naming;
        let keyspace: &mut dyn Keyspace = if self.is_write() && keyspace.wants_names() {
            naming = Naming { keyspace, command: self.name, args };
            &mut naming
        } else {
            keyspace
        };
        let result = match self.takes(args.len()) {
            true => (self.function)(&mut Context::new(keyspace, self.name, environment), args, reply),
            false => Err(Error::arity(self.name)),
        };
        let Err(error) = result else { return Ok(()) };
        reply.truncate(mark);
        if error == Error::INTERRUPTED {
            return Err(error);
        }
        reply.error(&error);
        Ok(())
    }
}

/// Returns all data commands.
pub fn all() -> impl Iterator<Item = &'static CommandSpec> {
    data::TABLES.iter().flat_map(|(_, rows)| *rows)
}

/// Looks a data command up by its name, in any letter case.
pub fn find(name: &[u8]) -> Option<&'static CommandSpec> {
    /// The size of the buffer for the lower-case name. It is longer than every command name.
    const BYTES_MAX: usize = 32;
    static BY_NAME: LazyLock<HashMap<&[u8], &CommandSpec>> =
        LazyLock::new(|| all().map(|spec| (spec.name.as_bytes(), spec)).collect());
    let mut lower = [0; BYTES_MAX];
    let lower = lower.get_mut(..name.len())?;
    lower.copy_from_slice(name);
    lower.make_ascii_lowercase();
    BY_NAME.get(&*lower).copied()
}

/// Like [`find`], but also finds the commands that only routers use, which clients and scripts cannot call.
pub fn find_internal(name: &[u8]) -> Option<&'static CommandSpec> {
    find(name).or_else(|| [&data::REMOVE_AT, &data::SCAN_TTLS].into_iter().find(|spec| name == spec.name.as_bytes()))
}
