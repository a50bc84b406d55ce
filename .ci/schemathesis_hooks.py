"""What the document cannot say in JSON Schema: how a cursor is made, what a body of lines is, limits in bytes."""

import itertools
import os
import urllib.request

import schemathesis
from hypothesis import strategies
from schemathesis.core.parameters import ParameterLocation

# A cursor comes from the answer before and fits that walk only; the one that everybody can make begins a walk.
schemathesis.openapi.format("cursor", strategies.just(""))

# Made from the pattern, they would be numbers in most requests, which are refused before anything else is looked at.
TAG = strategies.from_regex(r'"[!#-~]{0,12}"', fullmatch=True)
schemathesis.openapi.format("entity-tags", strategies.just("*") | strategies.lists(TAG, min_size=1, max_size=3).map(", ".join))

LINES = "application/x-ndjson"


@schemathesis.serializer(LINES)
def lines(_context, value):
    """Text as it is."""
    return value if isinstance(value, (bytes, str)) else str(value)


@schemathesis.hook
def filter_case(_context, case):
    """Leaves out what schemathesis takes for something else than it is."""
    # A body of lines is text: an invalid body that is no text cannot be sent.
    if case.media_type == LINES and not isinstance(case.body, str):
        return False
    # `maxLength` counts characters, the limits count bytes: text between the two is not valid.
    if case.meta is not None and case.meta.generation.mode.is_positive:
        return all(size_of(text) <= limit for text, limit in limited(case))
    return True


MEMBERS = "/api/cache/members/{key}"
RAW = "/api/cache/raw/{namespace}/{key}"

# Keys under which nothing is stored yet.
FRESH = (f"count:{number}" for number in itertools.count())


@schemathesis.hook
def map_case(_context, case):
    """Clears what would answer in place of what a request is about: unmet conditions, and other values under its key."""
    needs_fresh_key = case.method.upper() == "POST" and case.path in ("/api/cache/incr/{key}", MEMBERS)
    if needs_fresh_key and case.meta and case.meta.generation.mode.is_positive:
        # Most keys hold another type by then, or a number at its limit: 409.
        case.path_parameters["key"] = next(FRESH)
    headers = case.headers or {}
    if case.meta is None or case.meta.is_negative_at(ParameterLocation.HEADER):
        return case
    if case.meta.generation.mode.is_negative:
        # One that is not met would answer in place of what is wrong.
        headers.pop("If-Match", None)
        headers.pop("If-None-Match", None)
    elif "," not in headers.get("If-Match", ","):
        # A made-up one is hardly ever met; the longer ones stay, so that what it answers is seen.
        headers.pop("If-Match")
    return case


# Backends that the API knows and the cluster that is tested has not: refused, whatever the schema says.
OUTSIDE = ("redis", "memcached", "database", "file")

# Of the nodes of `ringhold dev` (1 to 3): one that may be drained, one that may weigh nothing; the last one takes what they had.
# And a node that is not there.
DRAINED, WEIGHED, NOBODY = 3, 2, 1_000_000

# Nodes hold copies for each other: with room for a few items, a write may find none that can go, and is refused with 503.
ROOM = {"max_memory": 65_536, "max_items": 100}


@schemathesis.hook
def before_call(_context, case, _kwargs):
    """Names nodes that there are, as no schema can, and leaves the run a cluster that takes its writes. Called in every phase,
    as `map_case` is not: the documents' examples and the ids of answers are sent as well."""

    def is_valid(place):
        return case.meta is None or not case.meta.is_negative_at(place)

    if is_valid(ParameterLocation.QUERY) and case.query:
        if case.query.get("backend") in OUTSIDE:
            case.query["backend"] = "memory"
        if not case.query.get("lease"):
            # Without a lease, `wait` and `early` take only their default.
            case.query = {name: 0 if name in ("wait", "early") else value for name, value in case.query.items()}
        else:
            # A lease needs the whole response, which the schema cannot say.
            case.query = {name: value for name, value in case.query.items() if name not in ("fields", "bytes")}
            if "wait" in case.query:
                # Nobody loads what the others wait for.
                case.query["wait"] = min(int(case.query["wait"]), 10)
    if case.path == "/api/cache/warm/{source}" and is_valid(ParameterLocation.PATH):
        # One that the cluster has, and that is not the target.
        case.path_parameters["source"] = "file"
    if case.path == RAW and case.method.upper() in ("GET", "HEAD") and is_valid(ParameterLocation.PATH):
        # A random key is rarely stored. Those of even length stay, so that misses are tested too.
        if len(str(case.path_parameters["key"])) % 2:
            case.path_parameters.update(store_raw_value(case.operation.base_url))
    # A body that is set anew, though the same, counts as another one.
    if is_valid(ParameterLocation.BODY) and (body := in_memory(case.body)) != case.body:
        case.body = body
    if case.path == "/api/cache/transaction" and isinstance(case.body, list) and is_valid(ParameterLocation.BODY):
        # Transactions are refused where a backend keeps an item, and the rest of the run stores such items in other namespaces.
        case.headers = {**(case.headers or {}), "X-Cache-Namespace": "isolated"} if is_valid(ParameterLocation.HEADER) else case.headers
        if (body := [without_tiers(operation) for operation in case.body]) != case.body:
            case.body = body
    if case.path == MEMBERS and is_valid(ParameterLocation.HEADER):
        # Structures are refused there too.
        case.headers = {**(case.headers or {}), "X-Cache-Namespace": "isolated"}
    if isinstance(case.body, dict) and is_valid(ParameterLocation.BODY):
        if "document" in case.body:
            # The text has a schema of its own.
            case.body = {**case.body, "document": "namespaces: {limited: {quota: {max_items: 5}}}"}
        if case.body.get("unset"):
            # A field cannot be both set and unset.
            case.body = {name: value for name, value in case.body.items() if name not in case.body["unset"]}
    scopes = case.body.get("scopes") if case.path == "/api/keys" and isinstance(case.body, dict) else None
    if isinstance(scopes, list) and "admin" in scopes:
        # A key for everything is bound to nothing, as no schema says.
        if is_valid(ParameterLocation.BODY):
            case.body = {name: value for name, value in case.body.items() if name not in ("namespaces", "key_patterns")}
    if case.path.endswith("/quota") and is_valid(ParameterLocation.PATH):
        # The others are to take what the rest of the run writes.
        case.path_parameters["namespace"] = "limited"
        if isinstance(case.body, dict) and is_valid(ParameterLocation.BODY):
            # Whether a reservation fits depends on the nodes' limits, which no schema describes.
            large = {name: 1 for name in ("reserved_memory", "reserved_items") if case.body.get(name)}
            case.body = {**case.body, **large} if large else case.body
    elif isinstance(case.body, dict) and is_valid(ParameterLocation.BODY):
        tight = {name: least for name, least in ROOM.items() if is_tight(case.body.get(name), least)}
        case.body = {**case.body, **tight} if tight else case.body
    if "/api/cluster/" not in case.path:
        return
    if "id" in (case.path_parameters or {}) and is_valid(ParameterLocation.PATH):
        ids = {"drain": DRAINED, "remove": NOBODY}
        case.path_parameters["id"] = ids.get(case.path.rsplit("/", 1)[-1], WEIGHED)
    if not isinstance(case.body, dict) or not is_valid(ParameterLocation.BODY):
        return
    # Other cases may share the body that this one was made from.
    case.body = body = dict(case.body)
    if body.get("drain"):
        body["drain"] = [DRAINED]
    if body.get("weights"):
        body["weights"] = {str(WEIGHED): next(iter(body["weights"].values()))}
    if body.get("remove"):
        body["remove"] = []
    if body.get("min_in_sync"):
        body["min_in_sync"] = 1


def store_raw_value(base_url: str) -> dict[str, str]:
    """Stores a raw value, which any earlier request may have removed, and returns its path parameters."""
    parameters = {"namespace": "isolated", "key": "raw"}
    headers = {"Content-Type": "application/octet-stream"}
    if key := os.environ.get("API_KEY"):
        headers["X-API-Key"] = key
    request = urllib.request.Request(base_url.rstrip("/") + RAW.format(**parameters), bytes(range(256)), headers, method="PUT")
    urllib.request.urlopen(request, timeout=30).close()
    return parameters


def is_tight(limit, least):
    """Whether this is a limit below `least`; 0 is none."""
    return isinstance(limit, int) and 0 < limit < least


def in_memory(body):
    """The body, or the bodies of a list, with a backend that the cluster has, and without a time to be stale where a backend is to have the
    item, too. Other cases may share the one given."""
    if isinstance(body, list):
        return [in_memory(item) for item in body]
    if isinstance(body, dict):
        outside = {name: "memory" for name in ("backend", "default_backend") if body.get(name) in OUTSIDE}
        if body.get("stale_ttl") and body.get("strategy") in ("write_through", "write_behind"):
            outside["stale_ttl"] = 0
        if body.get("ttl_jitter") and not body.get("ttl"):
            # Jitter shortens a TTL that the request gives, which the schema does not say.
            outside["ttl_jitter"] = 0
        if all(isinstance(body.get(name), (int, float)) for name in ("min", "max")) and body["min"] > body["max"]:
            # The bounds of an increment must be in order, which the schema cannot say.
            outside["min"] = body["max"]
        return {**body, **outside} if outside else body
    return body


def without_tiers(operation):
    """The operation of a transaction, with a strategy that keeps its item in memory alone."""
    return {**operation, "strategy": "lru"} if operation.get("strategy") in ("write_through", "write_behind") else operation


def limited(case):
    """Every text of a request that has a limit in bytes, with the limit."""
    # One invalid operation fails a whole transaction, unlike an item of a batch.
    is_transaction = case.path == "/api/cache/transaction" and isinstance(case.body, list)
    bodies = [body for body in (case.body if is_transaction else [case.body]) if isinstance(body, dict)]
    places = [*bodies, case.query or {}, case.path_parameters or {}]
    for place in places:
        for name, limit in (("key", 250), ("pattern", 1024)):
            yield place.get(name), limit
    for body in bodies:
        metadata = body.get("metadata") if isinstance(body.get("metadata"), dict) else {}
        for tags in (body.get("tags"), metadata.get("tags")):
            for tag in tags if isinstance(tags, list) else []:
                yield tag, 128
        if isinstance(metadata.get("tags"), list):
            yield "".join(tag for tag in metadata["tags"] if isinstance(tag, str)), 8000


def size_of(text):
    """Bytes of a text; anything else has none."""
    return len(text.encode("utf-8", "surrogatepass")) if isinstance(text, str) else 0
