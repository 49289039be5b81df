"""Usage: consumer.py CLIENT ADDRESS. Reads the topic sensors in the group CLIENT, and prints each record until stdin closes."""

import asyncio
import select
import sys

import aiokafka
import confluent_kafka

group, address = sys.argv[1:]


def is_running():
    return not select.select([sys.stdin], [], [], 0)[0]


def show(key, value):
    print(key.decode(), value.decode(), sep="\t", flush=True)


def read_with_confluent():
    consumer = confluent_kafka.Consumer({"bootstrap.servers": address, "group.id": group, "auto.offset.reset": "earliest"})
    consumer.subscribe(["sensors"])
    while is_running():
        for message in consumer.consume(100, 0.1):
            if message.error():
                sys.exit(str(message.error()))
            show(message.key(), message.value())
    consumer.close()


async def read_with_aiokafka():
    async with aiokafka.AIOKafkaConsumer("sensors", bootstrap_servers=address, group_id=group, auto_offset_reset="earliest") as consumer:
        while is_running():
            for records in (await consumer.getmany(timeout_ms=100)).values():
                for record in records:
                    show(record.key, record.value)


if group == "aiokafka":
    asyncio.run(read_with_aiokafka())
else:
    read_with_confluent()
