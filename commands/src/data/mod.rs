//! The data commands, with one file for each family. Each file has its commands' rows of the command table, their
//! functions and their tests.
//!
//! `members`, `ends` and `algebra` are helpers that several families share. Start with `strings` or `hashes`.

mod algebra;
mod bitfield;
mod bits;
mod counters;
mod ends;
mod expiry;
mod field_ttls;
mod hashes;
mod keys;
mod lcs;
mod lists;
mod many;
mod members;
mod ranges;
mod set_options;
mod sets;
mod sorted;
mod strings;

pub(crate) use field_ttls::SCAN_TTLS;
pub use keys::copy_database;
pub(crate) use lists::REMOVE_AT;
pub use set_options::{SetCondition, SetOptions};

use crate::CommandSpec;

/// The command table: the rows of each family, with its group in `COMMAND DOCS`.
pub(crate) const TABLES: &[(&str, &[CommandSpec])] = &[
    ("bitmap", bitfield::COMMANDS),
    ("bitmap", bits::COMMANDS),
    ("string", counters::COMMANDS),
    ("generic", expiry::COMMANDS),
    ("hash", field_ttls::COMMANDS),
    ("hash", field_ttls::values::COMMANDS),
    ("hash", hashes::COMMANDS),
    ("generic", keys::COMMANDS),
    ("string", lcs::COMMANDS),
    ("list", lists::COMMANDS),
    ("list", lists::pop::COMMANDS),
    ("list", lists::search::COMMANDS),
    ("generic", many::COMMANDS),
    ("string", ranges::COMMANDS),
    ("set", sets::COMMANDS),
    ("sorted-set", sorted::COMMANDS),
    ("sorted-set", sorted::add::COMMANDS),
    ("sorted-set", sorted::combine::COMMANDS),
    ("sorted-set", sorted::pop::COMMANDS),
    ("sorted-set", sorted::range::COMMANDS),
    ("string", strings::COMMANDS),
];

/// Returns whether `arg` is this keyword, ignoring case.
fn is(arg: &[u8], keyword: &str) -> bool {
    arg.eq_ignore_ascii_case(keyword.as_bytes())
}

/// The imports that every command family needs.
mod prelude {
    pub(super) use super::is;
    pub(super) use crate::{
        Args, CommandSpec, Context, Error, Keys,
        Permission::{Read, ReadWrite, Write},
        Reply, number,
        table::command,
    };
}
