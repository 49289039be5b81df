# A member of a consumer group, on librdkafka. It prints each event as JSON, with the time of the machine's monotonic
# clock. Arguments: bootstrap servers, group, topic, and optional librdkafka settings as NAME=VALUE.

import json
import sys
import time

from confluent_kafka import Consumer, KafkaException

servers, group, topic, *settings = sys.argv[1:]


def report(kind, **fields):
    print(json.dumps({"kind": kind, "at": time.monotonic(), **fields}), flush=True)


consumer = Consumer({
    "bootstrap.servers": servers,
    "group.id": group,
    "auto.offset.reset": "earliest",
    "enable.auto.commit": False,
    "session.timeout.ms": 6000,
    "heartbeat.interval.ms": 500,
    "reconnect.backoff.max.ms": 500,
    "log_level": 0,
    **dict(setting.split("=") for setting in settings),
})
consumer.subscribe([topic], on_assign=lambda _, assigned: report("assigned", partitions=[p.partition for p in assigned]))
while True:
    messages = [message for message in consumer.consume(50, 0.2) if not message.error()]
    for message in messages:
        report("record", partition=message.partition(), offset=message.offset(), key=message.key().decode(),
               value=int(message.value()))
    try:
        for committed in consumer.commit(asynchronous=False) if messages else []:
            if committed.offset >= 0 and not committed.error:
                report("committed", partition=committed.partition, offset=committed.offset)
    except KafkaException:
        pass  # a rebalance or a failover: the records are delivered again
