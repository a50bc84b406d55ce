//! The description of a command: its name, arity, keys and handler. `commands/table.rs` lists all commands.

use ringhold_commands::{CommandSpec, Keys};
use ringhold_router_core::cache::{Permission, Scope};

/// An entry of the command table: either a data command or a router command.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Known {
    /// The name in lower case.
    pub(crate) name: &'static str,
    /// The number of arguments including the name; a negative number is a minimum.
    pub(crate) arity: i16,
    /// The index in the command table, which identifies the command in the metrics.
    pub(crate) number: usize,
    pub(crate) handler: Handler,
}

/// The implementation of a command.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Handler {
    Data(&'static CommandSpec),
    Router(Family, &'static Command),
}

/// A command that the router implements itself.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Command {
    /// The name in lower case.
    pub(crate) name: &'static str,
    /// The number of arguments including the name; a negative number is a minimum.
    pub(crate) arity: i16,
    pub(crate) permission: Permission,
    pub(crate) keys: Keys,
}

/// The module that implements a router command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Family {
    Client,
    Connection,
    Describe,
    PubSub,
    Keyspace,
    Loads,
    Scripts,
    Server,
    Transactions,
}

impl Known {
    /// Returns the command's row in the `commands` crate, if it is a data command.
    pub(crate) const fn spec(&self) -> Option<&'static CommandSpec> {
        if let Handler::Data(spec) = self.handler { Some(spec) } else { None }
    }

    /// Returns whether the command may block when it runs outside a transaction.
    pub(crate) const fn is_blocking(&self) -> bool {
        matches!(self.handler, Handler::Data(spec) if spec.blocking.is_some())
    }

    /// Returns the positions of the command's keys.
    pub(crate) const fn keys(&self) -> Keys {
        match self.handler {
            Handler::Data(spec) => spec.keys,
            Handler::Router(_, command) => command.keys,
        }
    }

    /// Returns whether the command may change data.
    pub(crate) const fn is_write(&self) -> bool {
        match self.handler {
            Handler::Data(spec) => spec.is_write(),
            Handler::Router(_, command) => {
                matches!(command.permission, Permission::Granted(Scope::Write | Scope::ReadWrite | Scope::Admin, _))
            }
        }
    }

    /// Returns whether the command accepts this many arguments, including its name.
    pub(crate) const fn takes(&self, args: usize) -> bool {
        if self.arity < 0 { args >= self.arity.unsigned_abs() as usize } else { args == self.arity as usize }
    }
}

/// Returns whether a command is `EVAL`, `EVALSHA` or one of their read-only forms.
pub(crate) fn is_eval(name: &str) -> bool {
    name.starts_with("eval")
}
