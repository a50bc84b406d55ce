//! The options that matter to each lenient endpoint, and the right form of each option.

use super::Kind;
use crate::parse::names::Names;

/// The operation of a lenient endpoint, which decides the options that could change its outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// `set`, `set-batch`, `getset`, and the `set` of a transaction.
    Set,
    Incr,
    Touch,
    Warm,
    /// An item of an import.
    Import,
    RawPut,
    RawGet,
    /// A read of given keys or of a namespace's configuration.
    Read,
    /// A page of a structure's members.
    Members,
    /// A listing of a namespace's items, or a report on them.
    Listing,
    /// A listing that spans all namespaces.
    ClusterListing,
    /// No option matters, as for a health check.
    #[default]
    Other,
}

impl Purpose {
    /// Returns the purpose of a route whose requests are validated against its schemas.
    pub(crate) fn of_route(path: &str) -> Self {
        match path.strip_prefix("/api/").unwrap_or_default() {
            "cache/warm" => Self::Warm,
            "cache/warm-batch" => Self::Set,
            "cache/members/{*key}" => Self::Members,
            "cache/config" | "cluster/backup/foreign-rows" => Self::Read,
            "cache/analytics/advice" => Self::Other,
            "audit" | "clients" | "config" | "config/history" | "keys" | "namespaces" | "slowlog" | "top" => {
                Self::ClusterListing
            }
            path if path.ends_with("{*key}") => Self::Read,
            path if path.starts_with("cache/") => Self::Listing,
            _ => Self::Other,
        }
    }

    /// Returns whether an option could change the outcome. Those of writes do not matter to reads.
    pub(super) fn depends_on(self, kind: Kind, names: &Names<'_>) -> bool {
        let is_write = matches!(self, Self::Set | Self::Incr | Self::Touch | Self::Warm | Self::Import | Self::RawPut);
        match kind {
            Kind::Namespace => self != Self::Other,
            Kind::Backend => self == Self::Members || names.takes("backend"),
            Kind::Tag => is_write || self == Self::Listing,
            Kind::Pattern => matches!(self, Self::Warm | Self::Members | Self::Listing | Self::ClusterListing),
            Kind::Strategy | Kind::Ttl | Kind::StaleTtl | Kind::TtlJitter => is_write,
            // The `get` of a transaction has conditions too.
            Kind::IfAbsent | Kind::IfVersion => is_write || names.takes("if_version"),
            // An increment keeps the TTL anyway, a raw value is raw anyway, and `touch` needs no room.
            Kind::KeepTtl => is_write && self != Self::Incr,
            Kind::KeepType => matches!(self, Self::Set | Self::Warm | Self::Import),
            Kind::OnFull => is_write && self != Self::Touch,
        }
    }

    /// Says how to get the effect of an option that the endpoint takes under no similar name.
    pub(super) const fn advice(self, kind: Kind) -> &'static str {
        match (kind, self) {
            (Kind::Namespace, Self::RawGet | Self::RawPut) => {
                "name the namespace in the path, as in /api/cache/raw/{namespace}/{key}"
            }
            (Kind::Namespace, Self::Import) => {
                "an import fills one namespace, which the header X-Cache-Namespace or `ringhold import -n` names"
            }
            (_, Self::ClusterListing) => "this listing has no such filter, so filter its response",
            (Kind::Namespace, _) => "name the namespace in the header X-Cache-Namespace",
            (Kind::Backend, _) => "this call uses the default backend, and `get?backend=` reads from another",
            (Kind::Tag, Self::Listing) => "`keys?tag=` selects items by tag",
            (Kind::Tag, Self::RawPut) => "give each tag as `?tag=`",
            (Kind::Tag, Self::Warm) => "`warm-batch` takes items with `metadata.tags`",
            (Kind::Tag, Self::Touch) => "`set` and `set-batch` take `metadata.tags` in the body",
            (Kind::Tag, _) => r#"give tags in the body, as `"metadata": {"tags": [...]}`"#,
            (Kind::Pattern, Self::Warm) => "this call stores every key, and `warm/{source}?pattern=` copies some",
            (Kind::Pattern, Self::Members) => "`?name=` selects one member",
            (Kind::Pattern, _) => "`keys?pattern=` and `export?pattern=` select items by pattern",
            (Kind::Strategy, _) => "`set` and `set-batch` take `strategy` in the body",
            (Kind::Ttl, _) => "give the lifetime as `ttl`, in seconds",
            (Kind::StaleTtl, _) => "`set` and `set-batch` take `stale_ttl` in the body",
            (Kind::TtlJitter, _) => "`set` and `set-batch` take `ttl_jitter` in the body",
            (Kind::KeepTtl, _) => "`set?keep_ttl=true` keeps an item's TTL",
            (Kind::KeepType, _) => "`set?keep_kind=true` keeps an item's raw form",
            (Kind::IfAbsent, Self::RawPut | Self::Touch) => "send the header `If-None-Match: *`",
            (Kind::IfAbsent, Self::Incr) => "send the header `If-None-Match: *`, or `if_absent` in a transaction",
            (Kind::IfAbsent, Self::Warm | Self::Import) => {
                "`import?on_conflict=skip` and `ringhold import --on-conflict skip` keep existing items"
            }
            (Kind::IfAbsent, _) => r#"give `"if_absent": true` in the body"#,
            (Kind::IfVersion, Self::RawPut | Self::Touch | Self::Incr) => r#"send the header `If-Match: "VERSION"`"#,
            (Kind::IfVersion, _) => "`set` and `set-batch` take `if_version` in the body",
            (Kind::OnFull, _) => "`import?on_full=refuse` stores items without evicting others",
        }
    }
}
