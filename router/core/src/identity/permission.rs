//! The permission that a call requires of its caller.

/// The kind of access that a call needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// Reads items or statistics.
    Read,
    /// Changes items.
    Write,
    /// Both reads and changes items, as when a write returns the previous value.
    ReadWrite,
    /// Changes the configuration, the cluster, namespaces or API keys.
    Admin,
}

impl Scope {
    /// Returns the scope's name for error messages.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Read => "`read`",
            Self::Write => "`write`",
            Self::ReadWrite => "`read` and `write`",
            Self::Admin => "`admin`",
        }
    }
}

/// The extent of the data that a call can affect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    /// Individual keys in one namespace. Each key is checked against the caller's patterns.
    Keys,
    /// Everything in one namespace.
    Namespace,
    /// The list of namespaces, filtered to those that the caller may access.
    Namespaces,
    /// The whole cluster.
    Cluster,
}

/// The permission that a call requires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Permission {
    /// No credential is required.
    Public,
    /// Any valid API key or token suffices, whatever its grant.
    Known,
    /// The credential must have this scope, and its namespace and key restrictions must allow a call of this `Reach`.
    Granted(Scope, Reach),
}

/// The permission for calls that change the cluster. It is also the default for unknown calls.
pub const ADMIN: Permission = Permission::Granted(Scope::Admin, Reach::Cluster);
