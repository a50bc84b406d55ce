"""The exceptions of the client."""

from collections.abc import Mapping
from typing import Any

from ._encoding import Key


class RingholdError(Exception):
    """A request has failed."""

    code: str = "unknown"
    """The API's error code, `unreachable` if no response arrived, or `no_token` if the function in `api_key` has failed.

    It is `http_error` if a proxy has responded in place of the router.
    """
    status: int | None = None
    """The HTTP status, if the whole request has failed with one."""
    outcome: str | None = None
    """`unknown` if a write may have been applied, and `not_applied` if it is safe to repeat."""
    retry_after: float = 0
    """The seconds that the router has asked to wait."""
    body: Mapping[str, Any] = {}
    """All fields of the error response, such as `request_id`, `version` and `index`."""


class ConflictError(RingholdError):
    """A condition does not hold, or the key holds the wrong kind of value. Nothing was changed."""


class UnavailableError(RingholdError):
    """The cache cannot be reached, cannot serve the key at the moment, or limits the rate of requests."""


class BatchError(RingholdError):
    """Some keys of a batch have failed. The others were processed."""

    code = "batch_failed"
    errors: Mapping[Key, RingholdError] = {}
    """The error of each key that has failed."""
    values: Mapping[Key, Any] = {}
    """For `get_many`, the values that have arrived. A key that is neither here nor in `errors` is missing."""


_CONFLICTS = {"condition_not_met", "wrong_type"}
_TRANSIENT = {"unreachable", "unavailable", "outcome_unknown", "incomplete", "deadline_passed", "no_token"}


def api_error(body: Mapping[str, Any], status: int | None = None, retry_after: float = 0) -> RingholdError:
    """Converts an error response, or the error of one key of a batch."""
    code, detail = str(body.get("code", "unknown")), body.get("detail")
    if isinstance(detail, list):
        detail = "; ".join(f"{'.'.join(map(str, fault['loc']))}: {fault['msg']}" for fault in detail)
    kind = RingholdError
    if status in (408, 429, 502, 503, 504) or code in _TRANSIENT:
        kind = UnavailableError
    elif status in (409, 412) or code in _CONFLICTS:
        kind = ConflictError
    error = kind(f"{detail} ({code})")
    error.code, error.status, error.retry_after, error.body = code, status, retry_after, body
    error.outcome = "not_applied" if status in (408, 429) else body.get("outcome")
    return error


def batch_error(errors: Mapping[Key, RingholdError], failed: int, total: int, values: Mapping[Any, Any] | None = None) -> BatchError:
    key, cause = next(iter(errors.items()))
    failure = BatchError(f"{failed} of {total} keys have failed; {key!r}: {cause}")
    failure.errors, failure.values = errors, values or {}
    return failure


def may_retry(error: RingholdError, repeatable: bool) -> bool:
    """Whether a retry may help, and cannot apply a write twice."""
    return isinstance(error, UnavailableError) and (repeatable or error.outcome == "not_applied")
