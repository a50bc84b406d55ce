//! Parsers for the values of settings. Each returns `None` for invalid text, and the error message then comes from the
//! variable's `expected` field.

pub(crate) fn boolean(text: &str) -> Option<bool> {
    match text.to_ascii_lowercase().as_str() {
        "true" | "1" | "yes" | "on" => Some(true),
        "false" | "0" | "no" | "off" => Some(false),
        _ => None,
    }
}

/// Parses an unsigned integer that consists of digits only, without a sign or spaces.
pub(crate) fn integer(text: &str) -> Option<u64> {
    if text.bytes().all(|byte| byte.is_ascii_digit()) { text.parse().ok() } else { None }
}

/// Parses a version of two or three numbers. The result always has three, as Redis clients expect.
pub(crate) fn version(text: &str) -> Option<String> {
    match text.split('.').map(integer).collect::<Option<Vec<_>>>()?[..] {
        [major, minor] => Some(format!("{major}.{minor}.0")),
        [major, minor, patch] => Some(format!("{major}.{minor}.{patch}")),
        _ => None,
    }
}

/// Parses a host name or an IP address, and removes the brackets around an IPv6 address.
pub(crate) fn host(text: &str) -> Option<String> {
    let bare = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(text);
    let is_name = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'-' | b'_');
    let has_labels = !bare.is_empty() && !bare.starts_with('.') && !bare.contains("..");
    let is_host = bare.parse::<std::net::IpAddr>().is_ok() || (has_labels && bare.bytes().all(is_name));
    is_host.then(|| bare.to_owned())
}

/// Parses a host, or a domain with a dot in front, into the form in which a router compares it.
pub(crate) fn allowed_host(text: &str) -> Option<String> {
    let (dot, name) = text.split_at(text.starts_with('.').into());
    Some(format!("{dot}{}", host(name)?.trim_end_matches('.').to_ascii_lowercase()))
}

/// Validates `host:port`. An IPv6 address must be in brackets.
pub(crate) fn host_port(text: &str) -> Option<String> {
    let (name, port) = text.rsplit_once(':')?;
    let is_bracketed = name.starts_with('[');
    let is_fit = host(name)?.contains(':') == is_bracketed && !port.is_empty() && integer(port)? <= u64::from(u16::MAX);
    is_fit.then(|| text.to_owned())
}

/// Parses a list separated by commas or newlines, ignoring whitespace around each element. It may also be a JSON array.
pub(crate) fn list<T>(text: &str, one: impl Fn(&str) -> Option<T>) -> Option<Vec<T>> {
    let parse = |text: &str, quotes: &[char]| -> Option<Vec<T>> {
        let parts = text.split([',', '\n']).map(str::trim).filter(|part| !part.is_empty());
        parts.map(|part| one(part.trim_matches(quotes))).collect()
    };
    // Pydantic's settings write lists as JSON, whose quotes a shell or an `.env` file may have removed. The plain form comes
    // first, because an IPv6 address has brackets too.
    parse(text, &[]).or_else(|| parse(text.trim().strip_prefix('[')?.strip_suffix(']')?, &['"', '\'']))
}

/// Parses a CORS origin (scheme, host and optional port, without a path), or `*`. A default port is removed, because
/// browsers omit it.
pub(crate) fn origin(text: &str) -> Option<String> {
    if text == "*" {
        return Some(text.to_owned());
    }
    let (scheme, place) = text.split_once("://")?;
    let is_scheme = scheme.starts_with(|c: char| c.is_ascii_alphabetic())
        && scheme.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'+' | b'-' | b'.'));
    let is_place = host_port(place).is_some() || host(place).is_some();
    let origin = text.to_ascii_lowercase();
    let default_port = if origin.starts_with("https:") { ":443" } else { ":80" };
    let short = origin.strip_suffix(default_port).filter(|_| origin.starts_with("http"));
    (is_scheme && is_place).then(|| short.unwrap_or(&origin).to_owned())
}

/// Validates that a URL has one of `schemes`, a non-empty remainder and no whitespace.
pub(crate) fn url(text: &str, schemes: &[&str]) -> Option<String> {
    let (scheme, rest) = text.split_once("://")?;
    let is_fit =
        schemes.contains(&scheme) && !rest.is_empty() && !text.chars().any(|c| c.is_whitespace() || c.is_control());
    is_fit.then(|| text.to_owned())
}

/// Accepts any text without control characters.
pub(crate) fn plain(text: &str) -> Option<String> {
    (!text.chars().any(char::is_control)).then(|| text.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn booleans_are_words_and_nothing_else() {
        for (text, value) in
            [("true", true), ("TRUE", true), ("1", true), ("on", true), ("False", false), ("no", false)]
        {
            assert_eq!(boolean(text), Some(value), "{text}");
        }
        for text in ["", "2", "tru", " true"] {
            assert_eq!(boolean(text), None, "{text}");
        }
    }

    #[test]
    fn integers_are_digits() {
        assert_eq!(integer("18446744073709551615"), Some(u64::MAX));
        for text in ["", "-1", "+1", "1.5", "1e3", "18446744073709551616", " 1", "1 "] {
            assert_eq!(integer(text), None, "{text}");
        }
    }

    #[test]
    fn addresses_have_a_host_and_a_port() {
        for text in ["127.0.0.1:7400", "node-1:7400", "[::1]:7400", "a_b.local:0"] {
            assert_eq!(host_port(text).as_deref(), Some(text));
        }
        for text in ["", "7400", ":7400", "node:", "node:70000", "::1:7400", "no de:1", "http://a:1"] {
            assert_eq!(host_port(text), None, "{text}");
        }
    }

    #[test]
    fn origins_have_no_path() {
        for text in ["*", "http://localhost:3000", "https://yourdomain.com", "app://x"] {
            assert_eq!(origin(text).as_deref(), Some(text));
        }
        for text in ["", "localhost", "http://a/", "http://a/b", "://a", "http://"] {
            assert_eq!(origin(text), None, "{text}");
        }
    }

    #[test]
    fn lists_forgive_blanks_line_ends_and_a_last_comma() {
        for text in ["a,b", "a, b,", "a,\r\n  b\r\n", "a\nb"] {
            assert_eq!(list(text, host), Some(vec!["a".to_owned(), "b".to_owned()]), "{text:?}");
        }
        for text in ["a b", "a;b"] {
            assert_eq!(list(text, host), None, "{text:?}");
        }
    }
}
