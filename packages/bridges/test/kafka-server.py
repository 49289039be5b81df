# Runs librdkafka's mock cluster for the Kafka bridge tests. Prints the broker addresses, then reads one command per
# line, and responds to each with one line of JSON:
#
#   create TOPIC PARTITIONS          fail API CODE…   the next responses of this API have these errors
#   down SERVER | up SERVER          lead TOPIC PARTITION SERVER
#   break TOPIC CODE                 the topic has this error
#   read TOPIC COUNT                 all records of the topic, once there are COUNT
#   count TOPIC                      the number of records in the topic
import ctypes
import json
import sys

from confluent_kafka import Consumer, TopicPartition

PRODUCER = 0
rd = ctypes.CDLL('librdkafka.so.1')
pointer = ctypes.c_void_p
for name in ('conf_new', 'new', 'mock_cluster_new'):
    getattr(rd, f'rd_kafka_{name}').restype = pointer
rd.rd_kafka_mock_topic_set_error.restype = None
rd.rd_kafka_mock_cluster_bootstraps.restype = ctypes.c_char_p
why = ctypes.create_string_buffer(512)
client = pointer(rd.rd_kafka_new(PRODUCER, pointer(rd.rd_kafka_conf_new()), why, 512))
cluster = pointer(rd.rd_kafka_mock_cluster_new(client, 3))
servers = rd.rd_kafka_mock_cluster_bootstraps(cluster).decode()


def open_consumer():
    return Consumer({'bootstrap.servers': servers, 'group.id': 'test', 'auto.offset.reset': 'earliest'})


def partitions_of(topic, consumer):
    partitions = consumer.list_topics(topic, timeout=10).topics[topic].partitions
    return [TopicPartition(topic, partition, 0) for partition in partitions]


def count(topic):
    consumer = open_consumer()
    ends = [consumer.get_watermark_offsets(one, timeout=10)[1] for one in partitions_of(topic, consumer)]
    consumer.close()
    return sum(ends)


def read(topic, count):
    consumer = open_consumer()
    consumer.assign(partitions_of(topic, consumer))
    records = [one for one in consumer.consume(count, timeout=10) if one.error() is None]
    records += [one for one in consumer.consume(1000, timeout=0.1) if one.error() is None]
    consumer.close()
    return [
        {
            'partition': one.partition(),
            'key': one.key().decode(),
            'value': None if one.value() is None else one.value().decode('latin1'),
            'time': one.timestamp()[1],
            'headers': [[name, text.decode()] for name, text in one.headers() or []],
        }
        for one in records
    ]


def act(command, *words):
    if command == 'read':
        return read(words[0], int(words[1]))
    if command == 'count':
        return count(words[0])
    if command == 'create':
        return rd.rd_kafka_mock_topic_create(cluster, words[0].encode(), int(words[1]), 3)
    if command == 'break':
        return rd.rd_kafka_mock_topic_set_error(cluster, words[0].encode(), int(words[1]))
    if command == 'lead':
        return rd.rd_kafka_mock_partition_set_leader(cluster, words[0].encode(), int(words[1]), int(words[2]))
    if command == 'fail':
        codes = [ctypes.c_int(int(code)) for code in words[1:]]
        return rd.rd_kafka_mock_push_request_errors(cluster, ctypes.c_int16(int(words[0])), ctypes.c_size_t(len(codes)), *codes)
    return getattr(rd, f'rd_kafka_mock_broker_set_{command}')(cluster, int(words[0]))


print(servers, flush=True)
for line in sys.stdin:
    print(json.dumps(act(*line.split())), flush=True)
