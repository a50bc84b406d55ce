//! The response of `delete`.

use crate::{json::write_string, respond::splice::raw};

/// Writes the response of `delete`. `found` is whether the item existed.
pub(crate) fn deleted(out: &mut Vec<u8>, key: &str, found: bool) {
    raw(
        out,
        if found {
            "{\"success\":true,\"found\":true,\"message\":\"Deleted\",\"key\":"
        } else {
            "{\"success\":true,\"found\":false,\"message\":\"No such key\",\"key\":"
        },
    );
    write_string(out, key);
    out.push(b'}');
}
