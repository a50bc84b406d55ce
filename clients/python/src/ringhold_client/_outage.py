"""Logs the failures that no caller sees. An outage, or a warning on one topic, is logged only once."""

import logging
import math
import threading
import time
from collections.abc import Hashable

from ._errors import RingholdError, UnavailableError
from ._routers import Routers

log = logging.getLogger("ringhold_client")

_QUIET_SECONDS = 10.0
"""Failures that are closer together belong to one outage even if other requests succeed, as they do under a rate limit."""
_TOPICS_MAX = 1000
"""Bounds the memory and the log of a program that creates functions without end."""


class OutageLog:
    def __init__(self, routers: Routers) -> None:
        self._routers, self._lock = routers, threading.Lock()
        self._failed_at = self._logged_at = -math.inf
        self._topics: set[Hashable] = set()

    def warn(self, topic: Hashable, message: str) -> None:
        """Logs a warning, unless one on the same topic has been logged."""
        with self._lock:
            if topic in self._topics or len(self._topics) >= _TOPICS_MAX:
                return
            self._topics.add(topic)
        log.warning("%s. This is logged only once.", message)

    def report(self, consequence: str, error: Exception) -> None:
        """Logs a warning, unless the error continues an outage that has been logged."""
        if not isinstance(error, UnavailableError) and not (isinstance(error, RingholdError) and _is_the_caches_fault(error)):
            log.warning("%s: %s", consequence, error)
            return
        with self._lock:
            previous, self._failed_at = self._failed_at, time.monotonic()
            was_quiet = self._routers.served_at >= previous and self._failed_at - previous > _QUIET_SECONDS
            if not was_quiet and not self._logged_at < self._routers.recovered_at < self._routers.down_at:
                return
            self._logged_at = self._failed_at
        log.warning("%s: %s. Further failures are not logged until the cache has recovered.", consequence, error)


def _is_the_caches_fault(error: RingholdError) -> bool:
    return (error.status or 0) >= 500 or error.code == "http_error"
