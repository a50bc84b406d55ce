"""Checks that every pattern request succeeds on large nodes with default timeouts, beside other clients and through a failover."""

import itertools
import json
import signal
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from full_cluster import Cluster
from patterns_data import Redis, Users, api, expect, fetch, repeating

MATCHES = 100
CALLS = ("keys", "cursor", "export", "KEYS", "clear", "invalidate")
# Each call has keys of its own, whose name it puts into these patterns.
FORMS = {"prefix": "{}:*", "suffix": "*:{}"}
TENANT_DATABASE = 3


def keys_of(name: str) -> list[str]:
    return sorted(f"{name}:{n}:{name}" for n in range(MATCHES))


def plant(redis: Redis, keys: list[str]) -> None:
    redis("MSET", *(word for key in keys for word in (key, "v")))


def make_call(cluster: Cluster, call: str, form: str) -> None:
    """Stores some matching keys, and checks that the call finds exactly those."""
    pattern, keys = FORMS[form].format(call + form), keys_of(call + form)
    with Redis(cluster.redis_port) as redis:
        plant(redis, keys)
        if call in ("clear", "invalidate"):
            api(cluster, *((f"clear?pattern={pattern}", {}) if call == "clear" else (call, {"pattern": pattern})))
            expect(f"the number of keys after {call} {pattern}", redis("EXISTS", *keys), 0)
            return
        if call == "KEYS":
            found = [key.decode() for key in redis("KEYS", pattern)]
        elif call == "export":
            *items, end = map(json.loads, fetch(cluster, f"export?format=ndjson&pattern={pattern}").splitlines())
            expect("the export's completeness", '"complete": true' in json.dumps(end), True)
            found = [item["key"] for item in items]
        else:
            pages = [api(cluster, f"keys?pattern={pattern}" + "&cursor=" * (call == "cursor"))]
            expect(f"the total of {pattern}", pages[0]["total_keys"], MATCHES)
            while cursor := pages[-1]["next_cursor"]:
                pages.append(api(cluster, f"keys?pattern={pattern}&cursor={cursor}"))
            found = [entry["key"] for page in pages for entry in page["keys"]]
    expect(f"the result of {call} {pattern}", sorted(found), keys)


def check(cluster: Cluster, users: Users) -> None:
    """Makes all calls at once: first in the healthy cluster, and then beside a large removal during which a node is killed."""
    cases, numbers = list(itertools.product(CALLS, FORMS)), itertools.count()
    calls = [partial(make_call, cluster, call, form) for call, form in cases]
    theirs = [key for call, form in cases for key in keys_of(call + form)]
    doomed = list({users.prefix(turn) + "7" for turn in range(50)})
    print(f"\nThe smallest node holds {min(node.metric('records') for node in cluster.nodes):,} records.\n")
    with Redis(cluster.redis_port) as writer, Redis(cluster.redis_port, TENANT_DATABASE) as tenant, Redis(cluster.redis_port) as redis:
        plant(tenant, theirs)

        def write() -> None:
            plant(writer, [f"written-{next(numbers)}" for _ in range(20)])

        def use_other_namespace() -> None:
            tenant("INCR", "counter")
            expect("the number of the other tenant's keys", len(tenant("KEYS", "*:clearsuffix")), MATCHES)

        with repeating(write, use_other_namespace) as others, repeating(*calls, pause=0.25) as calm:
            api(cluster, "keys")
        victim = cluster.follower()
        with repeating(write, use_other_namespace) as disturbed, repeating(*calls, pause=0.25) as failing, ThreadPoolExecutor() as pool:
            removal = pool.submit(api, cluster, "clear?pattern=user:*:7", {})
            while not removal.done() and redis("EXISTS", *doomed) == len(doomed):
                time.sleep(0.01)
            expect("the end of the removal before the failover", removal.done() and removal.result(), False)
            cluster.stop(victim, signal.SIGKILL)
            removal.result()
        expect("the number of keys after the removal", api(cluster, "keys?pattern=user:*:7")["total_keys"], 0)
        expect("the number of spared keys", api(cluster, "keys?pattern=user:*:8")["total_keys"], users.count // 10)
        expect("the number of written keys", api(cluster, "keys?pattern=written-*")["total_keys"], next(numbers))
        expect("the number of the other tenant's keys", tenant("EXISTS", *theirs), len(theirs))
    print("| longest request, all running at once | healthy | through a failover |\n| --- | --: | --: |")
    names = [*(f"`{call}` by {form}" for call, form in cases), "a writer", "another tenant"]
    for name, before, during in zip(names, calm + others, failing + disturbed, strict=True):
        print(f"| {name} | {max(before):.2f} s | {max(during):.2f} s |")
