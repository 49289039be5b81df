"""Logs in over QUIC in several ways, and prints each response. Usage: aioquic-client.py PORT"""

import asyncio
import dataclasses
import ssl
import sys

from aioquic.asyncio import connect
from aioquic.quic.configuration import QuicConfiguration

CONNECT = bytes.fromhex("100c00044d5154540402003c0000")
PUBLISH = bytes.fromhex("3206000174000178")
tickets = []


async def visit(name, wait=True, ticket=None, interrupt=None):
    config = QuicConfiguration(alpn_protocols=["mqtt"], verify_mode=ssl.CERT_NONE, session_ticket=ticket)
    options = dict(configuration=config, wait_connected=wait, session_ticket_handler=tickets.append)
    async with connect("127.0.0.1", int(sys.argv[1]), **options) as client:
        reader, writer = await client.create_stream()
        writer.write(CONNECT + PUBLISH)
        if ticket:  # aioquic does not repeat early data after a Retry
            await client.wait_connected()
            await client.ping()
            return
        print(name, (await asyncio.wait_for(reader.readexactly(8), 30)).hex())
        writer.close()
        if interrupt:
            getattr(client._quic, interrupt)(0, 1)
            client.transmit()
            await client.wait_closed()


async def main():
    await visit("ordinary")
    print("invites early data:", any(one.max_early_data_size for one in tickets))
    await visit("before the handshake", wait=False)
    # Earlier releases issued such tickets.
    await visit("early data", wait=False, ticket=dataclasses.replace(tickets[0], max_early_data_size=0xFFFFFFFF))
    for interrupt in ["reset_stream", "stop_stream"]:
        await visit(interrupt, interrupt=interrupt)


asyncio.run(main())
