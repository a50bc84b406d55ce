//! The settings of nodes and routers: their sources, their validation, and the typed form that the roles use.
//!
//! A flag overrides the environment, which overrides the `.env` file, which overrides the default. All errors are
//! reported at once. Some settings only configure a new cluster; `initial` warns when a running cluster has other
//! values.
//!
//! Reading order: `variables` (the table) → `names` → `env_file` → `given` (the sources) → `parse` → `read` (collecting errors) →
//! `types` → `build`.

#[cfg(test)]
#[path = "tests/any_bytes.rs"]
mod any_bytes;
mod authentication;
mod backends;
mod build;
#[cfg(test)]
#[path = "tests/compose.rs"]
mod compose;
#[cfg(test)]
#[path = "tests/documented.rs"]
mod documented;
mod env_file;
mod error;
#[cfg(test)]
#[path = "tests/fastapi.rs"]
mod fastapi;
mod given;
mod initial;
mod internal_tls;
mod log_filter;
mod machine;
#[cfg(test)]
#[path = "tests/misread.rs"]
mod misread;
mod names;
#[cfg(test)]
#[path = "tests/neglect.rs"]
mod neglect;
mod parse;
mod paths;
mod placeholders;
mod provider;
mod read;
mod sealing;
mod traces;
mod types;
#[cfg(test)]
#[path = "tests/units.rs"]
mod units;
mod variables;

pub(crate) use build::{REDIS_PORT, build, build_for};
pub(crate) use given::{ENV_FILE, Given};
pub(crate) use internal_tls::{cluster_secret, is_health_tls};
pub(crate) use machine::Machine;
pub(crate) use paths::{EXPANDED, needs_shell};
pub(crate) use traces::unsupported as unsupported_trace_variables;
pub(crate) use types::{
    CertificateSource, DevRedisPort, InternalTls, LogFormat, LogSettings, NodeSettings, RouterSettings, Sampler,
    Settings, TraceSettings,
};
pub(crate) use variables::{Role, VARIABLES, Variable};
