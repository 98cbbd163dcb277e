"""Relays a local port to the server under test: `relay.py PORT`."""

import asyncio
import contextlib
import os
import re
import sys

# go-zookeeper can't parse this line of Debian's answer to `srvr`. kunci's answer passes unchanged.
DEBIAN_VERSION = re.compile(rb"-\$\{mvngit.commit.id\}, built on (\d+)-(\d+)-(\d+)")


async def copy(reader, writer):
    with contextlib.closing(writer), contextlib.suppress(ConnectionError):
        while data := await reader.read(65536):
            writer.write(DEBIAN_VERSION.sub(rb", built on \2/\3/\1", data))


async def relay(from_client, to_client):
    from_server, to_server = await asyncio.open_connection(os.environ["FOREIGN_HOST"], os.environ["FOREIGN_PORT"])
    await asyncio.gather(copy(from_client, to_server), copy(from_server, to_client))


async def main():
    server = await asyncio.start_server(relay, "127.0.0.1", sys.argv[1])
    await server.serve_forever()


asyncio.run(main())
