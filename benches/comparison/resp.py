"""The little of the Redis protocol that the benchmark needs. No value contains a line break, so replies are measured in lines."""

import socket

Argument = bytes | str | int


def encode(*arguments: Argument) -> bytes:
    """Encodes one command."""
    parts = [argument if isinstance(argument, bytes) else str(argument).encode() for argument in arguments]
    return b"*%d\r\n" % len(parts) + b"".join(b"$%d\r\n%b\r\n" % (len(part), part) for part in parts)


def connect(port: int) -> socket.socket:
    """Opens a connection to a local server."""
    connection = socket.create_connection(("127.0.0.1", port), timeout=30)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return connection


def call(port: int, *arguments: Argument) -> str:
    """Runs a command on a new connection. Returns a bulk string's content, or the first line of any other reply."""
    with connect(port) as connection, connection.makefile("rb") as replies:
        connection.sendall(encode(*arguments))
        line = replies.readline().strip()
        return (replies.read(int(line[1:])) if line.startswith(b"$") and line != b"$-1" else line).decode()


def store(port: int, commands: list[bytes]) -> None:
    """Runs commands whose replies have one line each, in pipelines of about 256 kB."""
    length = max(1, 256_000 // len(commands[0])) if commands else 1
    with connect(port) as connection, connection.makefile("rb") as replies:
        for start in range(0, len(commands), length):
            pipeline = commands[start : start + length]
            connection.sendall(b"".join(pipeline))
            for _ in pipeline:
                if (reply := replies.readline())[:1] not in (b"+", b":"):
                    raise RuntimeError(f"port {port} replied {reply!r} while the data was stored")
