"""One attempt at one request. Nothing here retries, or knows the API.

- `messages` has the request, the response and the failure, which all libraries share.
- `choice` picks the library.
- `exchange` writes a request, and reads its response with httptools.
- `blocking` and `aio` do that over the connections of each client.
- `custom` uses httpx, which costs several times the CPU time, for the connections that those two are not set up to make.
- `waiting` has the time limits of the asyncio client.
"""
