"""Reads `count` records as a group with kafka-python, continues to the end, commits and prints them."""

import json
import sys

from kafka import KafkaConsumer

topic, count, settings = sys.argv[1], int(sys.argv[2]), json.loads(sys.argv[3])
consumer = KafkaConsumer(topic, auto_offset_reset="earliest", enable_auto_commit=False, fetch_max_wait_ms=50, **settings)
records = []
while len(records) < count:
    for batch in consumer.poll(100).values():
        records += [f"{one.partition} {one.offset} {one.key.decode()} {one.value.decode()}" for one in batch]
ends = consumer.end_offsets(list(consumer.assignment()))
while any(consumer.position(partition) < end for partition, end in ends.items()):
    assert not consumer.poll(100), "more records than expected"
consumer.commit()
print("\n".join(records))
consumer.close()
