//! Parses the body of a transaction. Unlike in a batch, one invalid operation fails the whole request.

use std::borrow::Cow;

use ringhold_model::{
    Version,
    config::Backend,
    wire::{Condition, Step},
};
use ringhold_router_core::cache::Scope;

use crate::{
    endpoints::{
        atomic::request::{IncrRequest, incr_fields},
        set::{
            request as set,
            request::{SetRequest, collect_error, optional_enum},
        },
    },
    error::{ApiError, FAULTS_MAX, FieldFault, Location},
    json::{self, JsonKind},
    parse::{
        Limits, body, condition, key,
        names::{Names, UNKNOWN_NAMES_MAX},
        options::{Purpose, Surroundings},
        scalar,
    },
};

/// The fields of `get` and `delete`.
const KEYED_FIELDS: [&str; 5] = ["op", "key", "if_absent", "if_version", "backend"];
const INCR_FIELDS: [&str; 12] =
    ["op", "key", "if_absent", "if_version", "by", "initial", "min", "max", "ttl", "backend", "strategy", "metadata"];
/// The fields of `set`: those of the endpoint, `op` and `keep_ttl`.
const SET_FIELDS: [&str; set::FIELDS + 2] = {
    let mut all = ["op"; set::FIELDS + 2];
    all.split_at_mut(set::FIELDS).0.copy_from_slice(&set::NAMES);
    all[set::FIELDS] = "keep_ttl";
    all
};

/// One validated operation of a transaction.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Operation<'a> {
    Get(Target<'a>),
    Set(SetRequest<'a>),
    Delete(Target<'a>),
    Incr(Target<'a>, IncrRequest<'a>),
}

/// A key, and the conditions that its item must meet.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Target<'a> {
    key: Cow<'a, str>,
    when: Vec<Condition>,
    backend: Option<Backend>,
}

impl Operation<'_> {
    pub(super) fn key(&self) -> &str {
        match self {
            Self::Set(set) => &set.key,
            Self::Get(target) | Self::Delete(target) | Self::Incr(target, _) => &target.key,
        }
    }

    pub(super) fn conditions(&self) -> &[Condition] {
        match self {
            Self::Set(set) => &set.when,
            Self::Get(target) | Self::Delete(target) | Self::Incr(target, _) => &target.when,
        }
    }

    pub(super) const fn scope(&self) -> Scope {
        match self {
            Self::Get(_) => Scope::Read,
            Self::Set(_) | Self::Delete(_) => Scope::Write,
            Self::Incr(..) => Scope::ReadWrite,
        }
    }

    pub(super) const fn is_write(&self) -> bool {
        !matches!(self, Self::Get(_))
    }

    /// Returns whether this is an unconditional delete that names no backend.
    pub(super) const fn removes_everywhere(&self) -> bool {
        matches!(self, Self::Delete(target) if target.when.is_empty() && target.backend.is_none())
    }

    /// Returns the step to send to the key's primary. A read's conditions are left out, because the router checks them.
    pub(super) fn step(&self) -> Step<'_> {
        match self {
            Self::Get(_) => Step::Read { pick: None, is_access: true },
            Self::Set(set) => Step::Set(set.record()),
            Self::Delete(target) => Step::Delete(target.when.clone()),
            Self::Incr(target, incr) => {
                let mut record = incr.record();
                record.when.splice(0..0, target.when.iter().cloned());
                Step::Increment { by: incr.by, initial: incr.initial, record }
            }
        }
    }

    /// Removes the placeholder version of staged writes from the conditions, so that `if_version` never matches an
    /// uncommitted write.
    fn without_staged_version(mut self) -> Self {
        let when = match &mut self {
            Self::Set(set) => &mut set.when,
            Self::Get(target) | Self::Delete(target) | Self::Incr(target, _) => &mut target.when,
        };
        for condition in when {
            if let Condition::OneOf(versions) = condition {
                versions.retain(|version| *version != Version::default());
            }
        }
        self
    }
}

/// Returns the one backend that all operations use. One that names none uses the `default`.
pub(super) fn common_backend(operations: &[Operation<'_>], default: Backend) -> Result<Backend, ApiError> {
    let mut backends = operations.iter().map(|operation| match operation {
        Operation::Set(set) => set.backend.unwrap_or(default),
        Operation::Get(target) | Operation::Delete(target) | Operation::Incr(target, _) => {
            target.backend.unwrap_or(default)
        }
    });
    let first = backends.next().unwrap_or(default);
    let Some((at, other)) = backends.enumerate().find(|(_, backend)| *backend != first) else { return Ok(first) };
    let message = format!("the transaction cannot be isolated, because it uses both `{first}` and `{other}`");
    Err(ApiError::invalid(
        Location::item(at + 1).fault("not_available", &["backend"], message).with_text(other.as_str()),
    ))
}

/// Parses the body, which is a list of operations.
pub(super) fn parse<'a>(
    bytes: &'a [u8],
    limits: &Limits,
    surroundings: Option<&Surroundings<'_>>,
) -> Result<Vec<Operation<'a>>, ApiError> {
    let (text, max) = (body::text(bytes)?, limits.batch_items);
    let (items, total) = json::list(text, max)
        .map_err(|error| body::refusal(error, text, "list_type", "Input should be a valid list"))?;
    if total > max {
        let detail =
            format!("The transaction has {total} operations; at most {max} are allowed (CACHE_MAX_BATCH_SIZE)");
        return Err(ApiError::TooLarge(detail));
    }
    let (mut operations, mut faults) = (Vec::with_capacity(total), Vec::new());
    for (index, item) in items.iter().enumerate() {
        match operation(item.raw, &Location::item(index), limits, surroundings) {
            Ok(operation) => operations.push(operation.without_staged_version()),
            Err(ApiError::Invalid(own)) => faults.extend(own.into_iter().take(FAULTS_MAX - faults.len())),
            Err(error) => return Err(error.in_operation(index)),
        }
    }
    if faults.is_empty() { Ok(operations) } else { Err(ApiError::Invalid(faults)) }
}

fn operation<'a>(
    raw: &'a str,
    location: &Location<'_>,
    limits: &Limits,
    surroundings: Option<&Surroundings<'_>>,
) -> Result<Operation<'a>, ApiError> {
    if json::kind(raw) != JsonKind::Object {
        let fault = location.fault("model_attributes_type", &[], "Input should be a valid object");
        return Err(ApiError::invalid(fault.with_raw(raw)));
    }
    let ([op, keep_ttl], faults) =
        body::object_at(raw.as_bytes(), &["op", "keep_ttl"], &Names::lenient(&[], &[]), location)?;
    if !faults.is_empty() {
        return Err(ApiError::Invalid(faults));
    }
    let op = op.ok_or_else(|| location.fault("missing", &["op"], "Field required").with_raw(raw));
    let op = op.and_then(|op| scalar::string(op, location, &["op"])).map_err(ApiError::invalid)?;
    let fields = OperationFields { raw, location, limits, surroundings };
    match &*op {
        "get" => {
            fields.keyed(&Names::lenient(&[], &KEYED_FIELDS).of(Purpose::Read).within(surroundings)).map(Operation::Get)
        }
        "set" => fields.set(keep_ttl).map(Operation::Set),
        // A delete rejects unknown fields, because ignoring a misspelled condition would delete the item
        // unconditionally.
        "delete" => fields.keyed(&Names::strict(&[], &KEYED_FIELDS)).map(Operation::Delete),
        "incr" => fields.incr(),
        _ => {
            let fault = location.fault("enum", &["op"], "Input should be 'get', 'set', 'delete' or 'incr'");
            Err(ApiError::invalid(fault.with_text(&op)))
        }
    }
}

/// The JSON object of one operation.
struct OperationFields<'a, 'p> {
    raw: &'a str,
    location: &'p Location<'p>,
    limits: &'p Limits,
    surroundings: Option<&'p Surroundings<'p>>,
}

impl<'a> OperationFields<'a, '_> {
    fn keyed(&self, names: &Names<'_>) -> Result<Target<'a>, ApiError> {
        let (fields, mut faults) = body::object_at(self.raw.as_bytes(), &KEYED_FIELDS, names, self.location)?;
        let [_, key, if_absent, if_version, backend] = fields;
        let backend = collect_error(optional_enum(backend, &["backend"], self.location, scalar::backend), &mut faults);
        let target = self.target([key, if_absent, if_version], &mut faults);
        let target = target.filter(|_| faults.is_empty()).ok_or(ApiError::Invalid(faults))?;
        Ok(Target { backend: backend.flatten(), ..target })
    }

    fn set(&self, keep_ttl: Option<&str>) -> Result<SetRequest<'a>, ApiError> {
        let keep_ttl = keep_ttl.filter(|raw| body::is_given(raw));
        let keep_ttl = keep_ttl.map(|raw| scalar::boolean(raw, self.location, &["keep_ttl"])).transpose();
        let mut fields = json::object(self.raw, &set::NAMES, UNKNOWN_NAMES_MAX)
            .map_err(|error| body::refusal(error, self.raw, "dict_type", "Input should be a valid object"))?;
        let names = Names::lenient(&[], &SET_FIELDS).of(Purpose::Set).within(self.surroundings);
        let mut set = set::build(&mut fields, self.location, self.limits, None, &names)?;
        if keep_ttl.map_err(ApiError::invalid)? == Some(true) {
            set.ttl = set.ttl.or_keep();
        }
        Ok(set)
    }

    fn incr(&self) -> Result<Operation<'a>, ApiError> {
        let names = Names::lenient(&[], &INCR_FIELDS).of(Purpose::Incr).within(self.surroundings);
        let (fields, mut faults) = body::object_at(self.raw.as_bytes(), &INCR_FIELDS, &names, self.location)?;
        let [_, key, if_absent, if_version, rest @ ..] = fields;
        let target = self.target([key, if_absent, if_version], &mut faults);
        let incr = incr_fields(rest, self.location, self.limits, &mut faults);
        let (target, incr) = target.zip(incr).filter(|_| faults.is_empty()).ok_or(ApiError::Invalid(faults))?;
        Ok(Operation::Incr(Target { backend: incr.backend, ..target }, incr))
    }

    fn target(&self, fields: [Option<&'a str>; 3], faults: &mut Vec<FieldFault>) -> Option<Target<'a>> {
        let ([key, if_absent, if_version], location) = (fields, self.location);
        let key = key.ok_or_else(|| location.fault("missing", &["key"], "Field required").with_raw(self.raw));
        let key = collect_error(key.and_then(|raw| key::body_key(raw, location, &["key"], self.limits)), faults);
        let when = condition::in_body(if_absent, if_version, location, faults);
        Some(Target { key: key?, when, backend: None })
    }
}
