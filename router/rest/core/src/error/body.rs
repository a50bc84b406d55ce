//! Writes the JSON body of an error response.

use super::{ApiError, Outcome, Unmet};
use crate::json::write_string;

impl ApiError {
    /// Returns the JSON body of the error response.
    pub fn body(&self, request_id: &str) -> Vec<u8> {
        let mut out = Vec::with_capacity(256);
        out.push(b'{');
        self.write_members(&mut out);
        out.extend_from_slice(b",\"request_id\":");
        write_string(&mut out, request_id);
        if let Self::Incomplete { deleted_count, coverage, .. } = self {
            out.extend_from_slice(b",\"deleted_count\":");
            out.extend_from_slice(itoa::Buffer::new().format(*deleted_count).as_bytes());
            coverage.write_members(&mut out);
        }
        out.push(b'}');
        out
    }

    /// Appends the error as the result of one item of a batch: a JSON object like the response body, without the
    /// request id.
    pub(crate) fn write_item(&self, out: &mut Vec<u8>) {
        out.push(b'{');
        self.write_members(out);
        out.push(b'}');
    }

    fn write_members(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(b"\"detail\":");
        self.write_detail(out);
        out.extend_from_slice(b",\"code\":\"");
        out.extend_from_slice(self.code().as_bytes());
        out.push(b'"');
        if let Self::UnmetInTransaction { index, .. } | Self::Structure { index: Some(index), .. } = self {
            out.extend_from_slice(b",\"index\":");
            out.extend_from_slice(itoa::Buffer::new().format(*index).as_bytes());
        }
        if let Self::Unmet { version, .. } | Self::UnmetInTransaction { version, .. } = self {
            out.extend_from_slice(b",\"version\":");
            match version {
                Some(version) => write_string(out, &version.to_string()),
                None => out.extend_from_slice(b"null"),
            }
        }
        match self.outcome() {
            Some(Outcome::NotApplied) => out.extend_from_slice(b",\"outcome\":\"not_applied\""),
            Some(Outcome::Unknown) => out.extend_from_slice(b",\"outcome\":\"unknown\""),
            None => {}
        }
    }

    fn write_detail(&self, out: &mut Vec<u8>) {
        match self {
            Self::Invalid(faults) => {
                out.push(b'[');
                for (n, fault) in faults.iter().take(super::FAULTS_MAX).enumerate() {
                    if n > 0 {
                        out.push(b',');
                    }
                    fault.write(out);
                }
                out.push(b']');
            }
            Self::UnknownRoute => write_string(out, "Not Found"),
            Self::UnknownNode(id) => write_string(out, &format!("The cluster has no node {id}")),
            Self::UnknownKey(id) => write_string(out, &format!("There is no API key {id}")),
            Self::Unauthorized(text) => write_string(out, text),
            Self::MethodNotAllowed => write_string(out, "Method Not Allowed"),
            Self::RequestTimeout => write_string(out, "The request arrived too slowly"),
            Self::Unmet { what, version } => write_string(out, what.detail(version.is_some())),
            Self::UnmetInTransaction { index, what, version } => {
                write_string(out, &format!("Operation {index}: {}", what.detail(version.is_some())));
            }
            Self::RateLimited(limit_status) => {
                let limit = limit_status.rate_limit.limit;
                write_string(out, &format!("The caller has reached its limit of {limit} requests per minute"));
            }
            Self::TooManyOperations(limit) => {
                write_string(out, &format!("The namespace's quota of {limit} operations per second is used up"));
            }
            Self::DeadlinePassed { .. } => write_string(out, "The deadline of the request passed"),
            Self::Malformed(text)
            | Self::BadRequest(text)
            | Self::Forbidden(text)
            | Self::Conflict(text)
            | Self::Outdated(text)
            | Self::TooLarge(text)
            | Self::NotJson(text)
            | Self::Unreadable(text)
            | Self::Internal(text)
            | Self::OverQuota(text)
            | Self::Structure { detail: text, .. }
            | Self::Unavailable { detail: text, .. }
            | Self::Incomplete { detail: text, .. } => write_string(out, text),
        }
    }
}

impl Unmet {
    const fn detail(self, is_there: bool) -> &'static str {
        match (self, is_there) {
            (Self::Body, true) => "The existing item does not meet if_absent or if_version; nothing was changed",
            (Self::Body, false) => "There is no item, or the token's lease has ended; nothing was changed",
            (Self::Header, true) => "The existing item does not meet If-Match or If-None-Match; nothing was changed",
            (Self::Header, false) => "There is no item, so If-Match is not met; nothing was changed",
            (Self::Integer, _) => "The value is not an integer between -2^63 and 2^63 - 1; nothing was changed",
            (Self::Bounds, _) => "The sum would be below min or above max; nothing was changed",
            (Self::Sum, _) => "The sum would not be between -2^63 and 2^63 - 1; nothing was changed",
        }
    }
}
