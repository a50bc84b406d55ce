//! Refuses the paths that were written for a shell, but have not passed through one.
//!
//! `~` is not expanded here, because the home folder of a service or a container is not that of the person who wrote the path.

use super::{
    read::Reader,
    variables::{PATH, VARIABLES},
};

/// The description of a path for which [`needs_shell`] is false.
pub(crate) const EXPANDED: &str = "a path that is written in full, because only a shell expands ~ and variables and removes quotes; \
     put ./ before a name that really begins with such a character";

/// Returns whether a path begins with `~`, `~user`, a variable or a quote.
pub(crate) fn needs_shell(path: &str) -> bool {
    let is_name = |byte: &u8| byte.is_ascii_alphanumeric() || b"_-".contains(byte);
    match path.split('/').next().unwrap_or_default().as_bytes() {
        [b'~', user @ ..] => user.iter().all(is_name),
        [b'$', first, ..] => first.is_ascii_alphabetic() || *first == b'{',
        [first, ..] => b"\"'".contains(first),
        [] => false,
    }
}

/// Records an error for each setting that names such a path.
pub(super) fn check(reader: &mut Reader<'_>) {
    for variable in VARIABLES {
        let is_unexpanded = |text: &str| match variable.name {
            "DATABASE_URL" => {
                text.split_once(":///").is_some_and(|(_, path)| needs_shell(path)) || text.contains("=~/")
            }
            name => (variable.expected == PATH || name == "CACHE_JWT_JWKS") && needs_shell(text),
        };
        if reader.uses(variable.name) && reader.parsed(variable.name, |text| Some(is_unexpanded(text))) {
            reader.refuse(variable.name, EXPANDED);
        }
    }
}
