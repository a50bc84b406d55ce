//! The syntax of the `Host` header, which both HTTP parsers enforce.

/// Returns whether `value` is a host with an optional port (RFC 9110, section 7.2; RFC 3986, section 3.2.2). The host
/// may be empty.
pub fn is_valid_host(value: &[u8]) -> bool {
    let is_name = |byte: &u8| byte.is_ascii_alphanumeric() || b"-._~%!$&'()*+,;=".contains(byte);
    let rest = match value {
        [b'[', literal @ ..] => {
            let length = literal.iter().take_while(|byte| is_name(byte) || **byte == b':').count();
            literal[length..].strip_prefix(b"]")
        }
        _ => Some(&value[value.iter().take_while(|byte| is_name(byte)).count()..]),
    };
    match rest {
        Some([]) => true,
        Some([b':', port @ ..]) => port.iter().all(u8::is_ascii_digit),
        _ => false,
    }
}
