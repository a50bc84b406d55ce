//! The permission that a call requires of its caller.

/// What a call does to what it reaches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// Looks.
    Read,
    /// Changes items.
    Write,
    /// Both: it answers what it replaces.
    ReadWrite,
    /// Changes configuration, cluster, namespaces or keys.
    Admin,
}

impl Scope {
    /// For people.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Read => "`read`",
            Self::Write => "`write`",
            Self::ReadWrite => "`read` and `write`",
            Self::Admin => "`admin`",
        }
    }
}

/// What a call can touch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    /// Single keys in one namespace, which are looked at one by one.
    Keys,
    /// Everything in one namespace.
    Namespace,
    /// The list of namespaces, without those that are not the caller's.
    Namespaces,
    /// The whole cluster.
    Cluster,
}

/// The permission that a call requires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Permission {
    /// Nothing.
    Public,
    /// Any key or token that is good, whatever it opens.
    Known,
    /// A key or token with this scope, bound to no less than this.
    Granted(Scope, Reach),
}

/// Of calls that change the cluster, and of all that are not known.
pub const ADMIN: Permission = Permission::Granted(Scope::Admin, Reach::Cluster);
