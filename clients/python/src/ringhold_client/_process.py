"""Keeps the state of a client apart for each process."""

import os
from collections.abc import Callable
from typing import Generic, TypeVar

T = TypeVar("T")


class PerProcess(Generic[T]):
    """A value that is created again after a fork. A child must not use its parent's connections, and lacks its threads and tasks.

    The parent's value stays referenced in the child, where its finalizers would disturb the sockets that both processes share.
    """

    def __init__(self, create: Callable[[], T]) -> None:
        self._create, self._values = create, {os.getpid(): create()}

    def get(self) -> T:
        pid = os.getpid()
        return self._values.get(pid) or self._values.setdefault(pid, self._create())
