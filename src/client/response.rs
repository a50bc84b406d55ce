//! The body of a successful API response.

use reqwest::StatusCode;
use serde_json::value::RawValue;

use super::{origin::has_health_checks, unverified::foreign};
use crate::{failure::Failure, fields::Fields, terminal::print_note};

/// The body of a successful response, which is a JSON object.
#[derive(Clone, Debug)]
pub(crate) struct ApiResponse {
    text: String,
}

impl ApiResponse {
    /// Checks that `text` is a JSON object whose field `success` is true, or a health report. Anything else does not come from a router.
    pub(crate) fn new(text: String) -> Result<Self, Failure> {
        if !serde_json::from_str::<Fields<'_>>(&text).is_ok_and(|fields| {
            fields.get("success").is_some_and(|success| success.get() == "true") || has_health_checks(&text)
        }) {
            return Err(foreign(StatusCode::OK, &text));
        }
        Ok(Self { text })
    }

    /// Returns the body exactly as it was received.
    pub(crate) fn text(&self) -> &str {
        &self.text
    }

    /// Returns the top-level fields.
    pub(crate) fn fields(&self) -> Fields<'_> {
        serde_json::from_str(&self.text).unwrap_or_default()
    }

    /// Returns a required field. If it is missing, the error suggests a version mismatch.
    pub(crate) fn field(&self, name: &str) -> Result<&RawValue, Failure> {
        self.fields().get(name).ok_or_else(|| missing(name))
    }

    /// Returns a required field that is an object.
    pub(crate) fn object(&self, name: &str) -> Result<Fields<'_>, Failure> {
        Fields::of(self.field(name)?).ok_or_else(|| missing(name))
    }

    /// Returns a required field that is a list of objects.
    pub(crate) fn list(&self, name: &str) -> Result<Vec<Fields<'_>>, Failure> {
        serde_json::from_str(self.field(name)?.get()).map_err(|_| missing(name))
    }

    /// Returns the `found` field, which says whether the item exists.
    pub(crate) fn is_found(&self) -> Result<bool, Failure> {
        Ok(self.field("found")?.get() == "true")
    }

    /// Returns all fields except the envelope: `success`, `message`, and the coverage, which [`Self::warn_if_incomplete`]
    /// reports.
    pub(crate) fn payload(&self) -> Fields<'_> {
        let mut fields = self.fields();
        fields.0.retain(|(name, _)| !matches!(name.as_ref(), "success" | "message" | "coverage" | "complete"));
        fields
    }

    /// Returns the API's human-readable message.
    pub(crate) fn message(&self) -> String {
        self.fields().text("message").unwrap_or_else(|| "done".to_owned())
    }

    /// Prints the response's `warnings` to standard error, and returns their number.
    pub(crate) fn print_warnings(&self) -> usize {
        let warnings =
            self.fields().get("warnings").and_then(|list| serde_json::from_str::<Vec<String>>(list.get()).ok());
        warnings.iter().flatten().inspect(|warning| print_note(&format!("warning: {warning}"))).count()
    }

    /// Prints a warning to standard error if part of the cluster did not contribute to the response.
    pub(crate) fn warn_if_incomplete(&self) {
        if let Some(coverage) = gap(&self.fields()) {
            print_note(&format!("warning: incomplete, only {coverage} answered; see `ringhold cluster status`"));
        }
    }
}

/// Describes an object's `coverage`, such as "2 of 3 nodes", if it is incomplete. Returns `None` otherwise.
pub(crate) fn gap(fields: &Fields<'_>) -> Option<String> {
    let coverage = fields.get("coverage")?;
    let is_complete = match Fields::of(coverage) {
        Some(coverage) => coverage.get("complete").is_none_or(|complete| complete.get() == "true"),
        None => coverage.get().trim_matches('"').split_once('/').is_none_or(|(some, all)| some == all),
    };
    let is_marked_incomplete = match Fields::of(coverage) {
        // An export with omissions is marked as incomplete whatever its coverage is, so only the counts can tell.
        Some(counts) if fields.get("omitted").is_some() => {
            counts.number("nodes") < counts.number("nodes_total")
                || counts.number("ranges") < counts.number("ranges_total")
        }
        _ => fields.get("complete").is_some_and(|complete| complete.get() == "false"),
    };
    (!is_complete || is_marked_incomplete).then(|| extent(coverage))
}

fn extent(coverage: &RawValue) -> String {
    let Some(fields) = Fields::of(coverage) else { return coverage.get().trim_matches('"').to_owned() };
    let part = |some, all, what| Some(format!("{} of {} {what}", fields.number(some)?, fields.number(all)?));
    let parts = [part("nodes", "nodes_total", "nodes"), part("ranges", "ranges_total", "ranges")];
    let parts: Vec<_> = parts.into_iter().flatten().collect();
    if parts.is_empty() { "a part of the cluster".to_owned() } else { parts.join(" and ") }
}

fn missing(name: &str) -> Failure {
    Failure::failed(format!("the response has no {name:?}; are the router and `ringhold` of the same version?"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gap_in_the_coverage_is_seen_in_each_form() {
        for (json, is_gap) in [
            (r#"{}"#, false),
            (r#"{"coverage": "3/3"}"#, false),
            (r#"{"coverage": "2/3"}"#, true),
            (r#"{"coverage": {"complete": true}}"#, false),
            (r#"{"coverage": {"complete": false}}"#, true),
            (r#"{"coverage": {"nodes": 3}, "complete": false}"#, true),
            (r#"{"coverage": {"ranges": 4, "ranges_total": 4}, "complete": false, "omitted": {}}"#, false),
            (r#"{"coverage": {"ranges": 3, "ranges_total": 4}, "complete": false, "omitted": {}}"#, true),
        ] {
            assert_eq!(gap(&serde_json::from_str(json).unwrap()).is_some(), is_gap, "{json}");
        }
        let json =
            r#"{"coverage": {"nodes": 2, "nodes_total": 3, "ranges": 9, "ranges_total": 12}, "complete": false}"#;
        assert_eq!(gap(&serde_json::from_str(json).unwrap()).unwrap(), "2 of 3 nodes and 9 of 12 ranges");
    }

    #[test]
    fn a_body_without_the_field_success_is_rejected() {
        for text in ["", "<html>", "[]", "1", "{}"] {
            assert!(ApiResponse::new(text.to_owned()).is_err());
        }
    }
}
