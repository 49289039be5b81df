"""Checks a broker with paho-mqtt: python3 paho_checks.py PORT... One line per check; exit 1 when one fails.

With several ports, connections go round-robin to the nodes of one cluster.
"""

import itertools
import sys
import threading
import time

import paho.mqtt.client as mqtt
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties
from paho.mqtt.subscribeoptions import SubscribeOptions

PORTS = itertools.cycle(int(port) for port in sys.argv[1:])
WAIT = 10.0
VERSIONS = {"3.1": mqtt.MQTTv31, "3.1.1": mqtt.MQTTv311, "5.0": mqtt.MQTTv5}
failures = []


class Peer:
    """A client with its network loop in a thread, and the messages that it has received."""

    def __init__(self, client_id, version, clean=True, expiry=0, will=None):
        self.five = version == mqtt.MQTTv5
        options = {} if self.five else {"clean_session": clean}
        self.client = mqtt.Client(client_id, protocol=version, **options)
        self.changed = threading.Condition()
        self.messages, self.connacks, self.granted, self.published, self.codes = [], [], [], [], []
        self.client.on_message = lambda _c, _u, m: self.note(self.messages, m)
        self.client.on_connect = lambda _c, _u, flags, code, *_: self.note(self.connacks, (flags, code))
        self.client.on_subscribe = lambda _c, _u, _mid, granted, *_: self.note(self.granted, granted)
        self.client.on_unsubscribe = lambda _c, _u, mid, *_: self.note(self.codes, mid)
        self.client.on_publish = lambda _c, _u, mid: self.note(self.published, mid)
        if will is not None:
            self.client.will_set(*will)
        connect = {}
        if self.five:
            properties = Properties(PacketTypes.CONNECT)
            properties.SessionExpiryInterval = expiry
            connect = {"clean_start": clean, "properties": properties}
        self.client.connect("127.0.0.1", next(PORTS), keepalive=30, **connect)
        self.client.loop_start()
        flags, code = self.wait(self.connacks, 1)[0]
        assert str(code) in ("0", "Success"), f"refused: {code}"
        self.session_present = flags["session present"]

    def note(self, where, what):
        with self.changed:
            where.append(what)
            self.changed.notify_all()

    def wait(self, where, count):
        with self.changed:
            assert self.changed.wait_for(lambda: len(where) >= count, WAIT), f"{len(where)} of {count} came in {WAIT} s"
            return list(where)

    def subscribe(self, topic_filter, qos, **options):
        before = len(self.granted)
        if options:
            self.client.subscribe(topic_filter, options=SubscribeOptions(qos=qos, **options))
        else:
            self.client.subscribe(topic_filter, qos)
        return self.wait(self.granted, before + 1)[-1]

    def publish(self, topic, payload, qos=0, retain=False, properties=None):
        info = self.client.publish(topic, payload, qos, retain, **({"properties": properties} if self.five else {}))
        info.wait_for_publish(WAIT)
        assert info.is_published(), f"{topic} at QoS {qos} was not acknowledged"

    def leave(self):
        self.client.disconnect()
        self.client.loop_stop()

    def drop(self):
        """Closes the socket without DISCONNECT."""
        self.client.loop_stop()
        self.client.socket().close()


def heard(peer, count):
    return [(m.topic, m.payload.decode(), m.qos, m.retain) for m in peer.wait(peer.messages, count)]


def equal(seen, wanted):
    assert seen == wanted, f"{seen} instead of {wanted}"


def check_qos(name, version):
    subscriber, publisher = Peer(f"s-{name}", version), Peer(f"p-{name}", version)
    subscriber.subscribe(f"paho/{name}/+", 2)
    for qos in (0, 1, 2):
        for i in range(20):
            publisher.publish(f"paho/{name}/{qos}", f"{qos}-{i}", qos)
    got = heard(subscriber, 60)
    for qos in (0, 1, 2):
        equal([m for m in got if m[2] == qos], [(f"paho/{name}/{qos}", f"{qos}-{i}", qos, 0) for i in range(20)])
    subscriber.client.unsubscribe(f"paho/{name}/+")
    subscriber.wait(subscriber.codes, 1)
    publisher.publish(f"paho/{name}/1", "nobody", 1)
    time.sleep(0.2)
    equal(len(subscriber.messages), 60)
    subscriber.leave()
    publisher.leave()


def check_will(name, version):
    watcher = Peer(f"w-{name}", version)
    watcher.subscribe(f"paho/{name}/will", 1)
    Peer(f"kept-{name}", version, will=(f"paho/{name}/will", "said goodbye", 1)).leave()
    Peer(f"lost-{name}", version, will=(f"paho/{name}/will", "lost", 1, True)).drop()
    equal(heard(watcher, 1), [(f"paho/{name}/will", "lost", 1, 0)])
    late = Peer(f"late-{name}", version)
    late.subscribe(f"paho/{name}/will", 1)
    equal(heard(late, 1), [(f"paho/{name}/will", "lost", 1, 1)])
    late.publish(f"paho/{name}/will", "", 1, True)
    for peer in (watcher, late):
        peer.leave()


def check_retained(name, version):
    publisher = Peer(f"rp-{name}", version)
    for payload in ("old", "new"):
        publisher.publish(f"paho/{name}/retained", payload, 1, True)
    late = Peer(f"rs-{name}", version)
    late.subscribe(f"paho/{name}/#", 1)
    equal(heard(late, 1), [(f"paho/{name}/retained", "new", 1, 1)])
    publisher.publish(f"paho/{name}/retained", "", 1, True)
    later = Peer(f"rt-{name}", version)
    later.subscribe(f"paho/{name}/#", 1)
    publisher.publish(f"paho/{name}/x", "live", 1)
    equal(heard(later, 1), [(f"paho/{name}/x", "live", 1, 0)])
    for peer in (publisher, late, later):
        peer.leave()


def check_session(name, version):
    first = Peer(f"session-{name}", version, clean=False, expiry=300)
    assert not first.session_present
    first.subscribe(f"paho/{name}/queue", 2)
    first.leave()
    publisher = Peer(f"sp-{name}", version)
    wanted = []
    for i in range(10):
        qos = 1 + i % 2
        publisher.publish(f"paho/{name}/queue", str(i), qos)
        wanted.append((f"paho/{name}/queue", str(i), qos, 0))
    back = Peer(f"session-{name}", version, clean=False, expiry=300)
    assert version == mqtt.MQTTv31 or back.session_present, "the session was not there"
    equal(sorted(heard(back, 10)), sorted(wanted))
    back.leave()
    fresh = Peer(f"session-{name}", version, clean=True)
    assert not fresh.session_present
    publisher.publish(f"paho/{name}/queue", "nobody", 1)
    time.sleep(0.2)
    equal(fresh.messages, [])
    for peer in (fresh, publisher):
        peer.leave()


def check_five(name, version):
    both = Peer(f"five-{name}", version)
    equal([code.value for code in both.subscribe(f"five/{name}", 1, noLocal=True)], [1])
    other = Peer(f"other-{name}", version)
    other.subscribe(f"five/{name}", 1, retainAsPublished=True)
    properties = Properties(PacketTypes.PUBLISH)
    properties.UserProperty = [("a", "1"), ("a", "2")]
    properties.ContentType = "text/plain"
    properties.ResponseTopic = "answers"
    properties.CorrelationData = b"7"
    properties.MessageExpiryInterval = 60
    both.publish(f"five/{name}", "hello", 1, properties=properties)
    (message,) = other.wait(other.messages, 1)
    equal(message.properties.UserProperty, [("a", "1"), ("a", "2")])
    equal(message.properties.ContentType, "text/plain")
    equal((message.properties.ResponseTopic, message.properties.CorrelationData), ("answers", b"7"))
    assert 58 <= message.properties.MessageExpiryInterval <= 60
    equal(both.messages, [])
    equal([code.value for code in both.subscribe(f"$share//{name}", 1)], [0x8F])  # a group without a name
    for peer in (both, other):
        peer.leave()


def run(name, version, check):
    title = f"{check.__name__[6:]} {name}"
    try:
        check(name, version)
        print(f"ok {title}", flush=True)
    except Exception as error:  # one check that fails does not hide the others
        failures.append(title)
        print(f"FAILED {title}: {error!r}", flush=True)


for name, version in VERSIONS.items():
    for check in (check_qos, check_will, check_retained, check_session):
        run(name, version, check)
run("5.0", mqtt.MQTTv5, check_five)
sys.exit(1 if failures else 0)
