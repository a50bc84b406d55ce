"""Uses the client that openapi-python-client generated from /openapi.json, as an application would. `.ci/generated-client` runs it.

`generated.py URL KEY`, with the generated package `ringhold_client` on the path. The client sends every documented default, and parses
every response by its documented schema.
"""

import importlib
import inspect
import io
import pkgutil
import sys

import ringhold_client
from ringhold_client import Client, models
from ringhold_client.api.access import create_key, revoke_key
from ringhold_client.api.atomic import getset, incr, touch, transaction
from ringhold_client.api.batches import delete_batch, get_batch, set_batch, warm
from ringhold_client.api.cache import delete, get, set_
from ringhold_client.api.configuration import patch_config, set_config
from ringhold_client.api.keys import invalidate, keys
from ringhold_client.api.raw import get_raw, put_raw
from ringhold_client.api.service import metrics
from ringhold_client.api.transfer import export, import_, warm_from
from ringhold_client.types import File

MODULES = [importlib.import_module(module.name) for module in pkgutil.walk_packages(ringhold_client.__path__, "ringhold_client.")]


def ok(call, *arguments, **options):
    """Returns the parsed response of a call that must succeed."""
    response = call.sync_detailed(*arguments, **options)
    assert response.status_code == 200, f"{call.__name__}: {response.status_code} {response.content!r}"
    return response.parsed


def each_enum_is_one_type(_client):
    for enum in (models.Backend, models.Strategy):
        values = [member.value for member in enum]
        same = [
            name for name in models.__all__ if [one.value for one in getattr(getattr(models, name), "__members__", {}).values()] == values
        ]
        assert same == [enum.__name__], same


def items_are_written_read_and_deleted(client):
    item = models.CacheRequest(key="user/1 ä", value={"name": "Ada"}, ttl=60, backend=models.Backend.MEMORY, strategy=models.Strategy.LFU)
    stored = ok(set_, client=client, body=item)
    hit = ok(get, item.key, client=client, backend=stored.backend)
    assert isinstance(hit, models.GetHit) and (hit.cache_item.value, hit.cache_item.strategy) == (item.value, item.strategy), hit
    assert isinstance(ok(get, "missing", client=client), models.GetMiss)
    assert ok(get, "missing", client=client, lease=5).token
    assert ok(incr, "hits", client=client).value == 1
    assert ok(incr, "hits", client=client, body=models.IncrRequest()).value == 2
    assert ok(getset, "hits", client=client, body=models.GetsetRequest(value=0)).cache_item.value == 2
    assert ok(touch, "hits", client=client, body=models.TouchRequest(ttl=600)).ttl == 600
    assert ok(delete, item.key, client=client).found
    assert isinstance(set_.sync(client=client, body=models.CacheRequest(key="k", value=1, ttl=-1)), models.ValidationError)
    assert isinstance(set_.sync(client=client, body=models.CacheRequest(key="hits", value=1, if_absent=True)), models.Error)


def bytes_are_stored_and_read(client: Client) -> None:
    stored = put_raw.sync_detailed("default", "logo", client=client, body=File(io.BytesIO(b"\xff\0")), ttl=60, tag=["a", "b"])
    assert stored.status_code == 204, stored
    assert ok(get_raw, "default", "logo", client=client).payload.read() == b"\xff\0"


def a_transaction_is_applied_or_names_its_failed_operation(client):
    operations = [
        models.SetOperation.from_dict({"op": "set", "key": "order", "value": 1, "if_absent": True}),
        models.IncrOperation.from_dict({"op": "incr", "key": "orders"}),
        models.GetOperation.from_dict({"op": "get", "key": "order"}),
        models.DeleteOperation.from_dict({"op": "delete", "key": "cart"}),
    ]
    results = [one.result for one in ok(transaction, client=client, body=operations).results]
    assert [type(one) for one in results] == [models.SetResponse, models.IncrResponse, models.GetHit, models.DeleteResponse], results
    assert transaction.sync(client=client, body=operations).index == 0


def batches_and_transfers_work(client):
    items = [models.CacheRequest(key=f"page:{number}", value=number) for number in range(3)]
    assert ok(set_batch, client=client, body=items).successful_count == 3
    assert ok(warm, client=client, body=models.WarmRequest.from_dict({"page:3": 3})).successful_count == 1
    results = ok(get_batch, client=client, body=["page:1", "missing"]).results
    assert [one.result.found for one in results] == [True, False], results
    exported = models.ImportDocument.from_dict(ok(export, client=client, pattern="page:*").to_dict())
    assert ok(delete_batch, client=client, body=["page:0"]).deleted_count == 1
    assert ok(invalidate, client=client, body=models.InvalidateRequest(pattern="page:*")).deleted_count == 3
    assert ok(import_, client=client, body=exported).successful_count == 4
    assert ok(keys, client=client, pattern="page:*").total_keys == 4
    assert '"successful_count":4' in ok(warm_from, models.Backend.MEMORY, client=client, backend=models.Backend.FILE, pattern="page:*")


def the_cluster_is_administered(client):
    ok(set_config, client=client, body=models.CacheConfigRequest())
    assert ok(patch_config, client=client, body=models.CacheConfigPatch(default_ttl=77)).config.default_ttl == 77
    made = ok(create_key, client=client, body=models.ApiKeyRequest.from_dict({"name": "shop", "scopes": ["read"]}))
    ok(revoke_key, made.api_key.split("_")[1], client=client)
    assert "# EOF" in ok(metrics, client=client)


def every_call_that_needs_no_argument_accepts_its_defaults(client):
    called = 0
    for module in MODULES:
        # The generated client reads a whole response, and the event stream has no end.
        if hasattr(module, "sync_detailed") and not module.__name__.endswith(".events"):
            parameters = inspect.signature(module.sync_detailed).parameters.values()
            if [one.name for one in parameters if one.default is one.empty] == ["client"]:
                ok(module, client=client)
                called += 1
    assert called > 30, called


def main(url, key):
    with Client(url, headers={"X-API-Key": key}, timeout=60, raise_on_unexpected_status=True) as client:
        for check in (
            each_enum_is_one_type,
            items_are_written_read_and_deleted,
            bytes_are_stored_and_read,
            a_transaction_is_applied_or_names_its_failed_operation,
            batches_and_transfers_work,
            the_cluster_is_administered,
            every_call_that_needs_no_argument_accepts_its_defaults,
        ):
            check(client)
            print(f"ok  {check.__name__}")


if __name__ == "__main__":
    main(*sys.argv[1:])
