"""A target for health checks, whose path chooses its behaviour. Used by the services*.sh scripts.

usage: check_target.py PORT DIRECTORY    /NAME responds with the status in the file DIRECTORY/NAME, by default 200
"""

import asyncio
import contextlib
import sys
from pathlib import Path


async def respond(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with contextlib.closing(writer), contextlib.suppress(ConnectionError, asyncio.IncompleteReadError):
        head = (await reader.readuntil(b"\r\n\r\n")).decode()
        name = head.split()[1].strip("/")
        print(" ".join(head.split()), flush=True)
        if name == "hang":
            await reader.read()
            return
        file = Path(sys.argv[2], name)
        status = file.read_text().strip() if file.is_file() else "200"
        writer.write(f"HTTP/1.1 {status} Status\r\nLocation: /followed\r\n".encode())
        if name != "cut":
            writer.write(b"\r\n")
        if name == "unfinished":
            await reader.read()
        while name == "endless":
            writer.write(bytes(65536))
            await writer.drain()


async def main() -> None:
    server = await asyncio.start_server(respond, "127.0.0.1", int(sys.argv[1]), backlog=1024)
    await server.serve_forever()


if __name__ == "__main__":
    asyncio.run(main())
