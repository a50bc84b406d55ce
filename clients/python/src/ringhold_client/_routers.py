"""Keeps track of which routers can serve requests.

A router is *down* if it cannot be reached, breaks two connections in a row, reports that it has no cluster, or fails slowly, and serves nothing
else meanwhile. Requests prefer the others, and those of `get_or_load` skip it. Probes in the background find out when it is back.

Threads share this state without a lock. The worst that a race can cause is a second probe, or a verdict that the next response corrects.
"""

import contextlib
import itertools
import json
import math
import random
import time
from collections.abc import Sequence
from typing import Any

import httpx

from ._credential import Credential
from ._http.messages import Failure, Origin, Request, Response
from ._runtime import Runtime

PROBE_INTERVAL = 1.0
_PROBE_WAIT = 0.1
"""How long the caller that starts a probe waits for it, so that the first call after a recovery can use the cache."""
_SLOW_SECONDS = 1.0
_READINESS_TIMEOUT = 2.0
_FAILED = (502, 503, 504)


class Router:
    def __init__(self, url: httpx.URL, proxy: str | None) -> None:
        is_tls, userinfo = url.scheme == "https", url.userinfo.decode() + "@" if url.userinfo else ""
        name = url.netloc.decode()
        self.route = f"{name} through {proxy}" if proxy else name
        """Names the router in errors."""
        self.origin = Origin(f"{url.scheme}://{userinfo}{name}", name, is_tls, url.raw_host.decode(), url.port or (443 if is_tls else 80))
        self.root = url.raw_path.decode().rstrip("/")
        self.is_down = False
        self.served_at = self.next_probe = -math.inf
        self.broken_at = math.inf
        """When a connection broke, if no response has arrived since."""
        self.probe_wait = _PROBE_WAIT


class Routers:
    def __init__(self, runtime: Runtime, routers: Sequence[Router], credential: Credential, timeout: float) -> None:
        self._runtime, self._credential, self._timeout = runtime, credential, timeout
        self._all = list(routers)
        self._turn = itertools.count(random.randrange(len(routers)))
        self.served_at = self.recovered_at = self.down_at = -math.inf
        """When any router last served a request, came back, and was found to be down."""

    async def order(self, fail_fast: bool, read: str | None) -> list[Router]:
        """Returns the routers to try, and starts the probes that are due. `read` is the path of a read that a probe may repeat."""
        first = next(self._turn) % len(self._all)
        routers = self._all[first:] + self._all[:first]
        if not (down := [router for router in routers if router.is_down]):
            return routers
        has_others = len(down) < len(routers)
        if has_others or read:
            probes = [(done, router.probe_wait) for router in down if (done := self._start_probe(router, read))]
            if probes and not has_others:
                await self._runtime.wait(*probes[0])
        return [router for router in routers if not router.is_down] if fail_fast else sorted(routers, key=lambda router: router.is_down)

    def is_futile(self, router: Router) -> bool:
        """Says whether to give up on a late response. A router holds requests for seconds even if it knows that it has no cluster."""
        if not router.is_down:
            self._start_probe(router, None)
        return router.is_down

    def record_response(self, router: Router, status: int, started_at: float) -> None:
        now, router.broken_at = time.monotonic(), math.inf
        if status not in _FAILED:
            router.served_at = self.served_at = now
            if router.is_down:
                router.is_down, self.recovered_at = False, now
        elif now - started_at >= _SLOW_SECONDS:
            self._mark_down(router, started_at)

    def record_failure(self, router: Router, failure: Failure, started_at: float) -> None:
        # HTTP lets a server close a connection at any time, and several may break for the same reason.
        if failure is Failure.BROKEN and started_at < router.broken_at:
            router.broken_at = min(router.broken_at, time.monotonic())
        elif failure is not Failure.BUSY:
            self._mark_down(router, started_at)

    def _mark_down(self, router: Router, since: float) -> None:
        """A router that has served other requests since then has trouble only with some keys."""
        if router.served_at <= since:
            router.is_down, self.down_at = True, time.monotonic()

    def _start_probe(self, router: Router, read: str | None) -> Any:
        """Returns a signal of the probe's end, or None if no probe is due."""
        if (now := time.monotonic()) < router.next_probe:
            return None
        router.next_probe, done = now + router.probe_wait + PROBE_INTERVAL, self._runtime.signal()
        self._runtime.spawn(self._probe(router, read, done), daemon=True)
        return done

    async def _probe(self, router: Router, read: str | None, done: Any) -> None:
        was_down, started_at = router.is_down, time.monotonic()
        try:
            readiness = await self._get(router, "/readyz?verbose", min(self._timeout, _READINESS_TIMEOUT))
            if readiness and _has_no_cluster(readiness):
                # Primaries go on serving during a short election.
                self._mark_down(router, started_at - _PROBE_WAIT)
            # A proxy may hide `/readyz`, so a real read has the last word.
            elif was_down and (response := await self._get(router, read, self._timeout) if read else readiness):
                self.record_response(router, response.status, started_at)
            router.probe_wait = _PROBE_WAIT
        except BaseException:
            # The event loop has ended with the call. If every call has its own, only a probe that is waited for can succeed.
            router.probe_wait = PROBE_INTERVAL
            raise
        finally:
            done.set()

    async def _get(self, router: Router, path: str, timeout: float) -> Response | None:
        # Besides `NoResponse`, this hides the errors of a closed client and of the hooks in `http_options`, which no caller could handle.
        with contextlib.suppress(Exception):
            headers = await self._credential.headers()
            return await self._runtime.send(Request("GET", router.origin, router.root + path, headers, timeout, is_urgent=True))
        return None


def _has_no_cluster(readiness: Response) -> bool:
    """A router is also not ready while it shuts down or while one range has no primary, but then it serves other keys."""
    try:
        return any(check["name"] in ("view", "leader") and not check["ok"] for check in json.loads(readiness.content)["checks"])
    except (ValueError, LookupError, TypeError):
        return False
