"""Paho clients controlled by another process: python3 paho_client.py. Each line on stdin is a command, each line on stdout an event, both JSON."""

import json
import socket
import sys
import threading

import paho.mqtt.client as mqtt
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties

output = threading.Lock()
clients = {}


def say(connection, event, **fields):
    with output:
        print(json.dumps({"connection": connection, "event": event, **fields}), flush=True)


def properties(kind, **values):
    result = Properties(kind)
    for name, value in values.items():
        if value is not None:
            setattr(result, name, value)
    return result


def connect(connection, host, port, path, version, options):
    five = version == "5.0"
    seconds = options.get("sessionSeconds")
    client = mqtt.Client(
        options.get("clientId", ""),
        protocol=mqtt.MQTTv5 if five else mqtt.MQTTv311,
        transport="websockets" if path else "tcp",
        **({} if five else {"clean_session": seconds is None}),
    )
    clients[connection] = client
    if path:
        client.ws_set_options(path=path)
    if options.get("caFile"):
        client.tls_set(ca_certs=options["caFile"])
    if options.get("login"):
        client.username_pw_set(options["login"]["username"], options["login"]["password"])
    if options.get("will"):
        will = options["will"]
        delay = {"properties": properties(PacketTypes.WILLMESSAGE, WillDelayInterval=will.get("delaySeconds"))} if five else {}
        client.will_set(will["topic"], will["payload"], will["qos"], will.get("retain", False), **delay)

    def on_disconnect(_client, _data, *_):
        client.disconnect()  # it does not connect again
        say(connection, "closed")

    def on_message(_client, _data, message):
        expiry = getattr(message.properties, "MessageExpiryInterval", None) if five else None
        fields = {"topic": message.topic, "payload": message.payload.decode(), "qos": message.qos}
        say(connection, "message", message={**fields, "retain": bool(message.retain), "expirySeconds": expiry})

    client.on_connect = lambda _c, _d, flags, code, *_: say(connection, "connected", refusal=None if str(code) in ("0", "Success") else str(code))
    client.on_subscribe = lambda _c, _d, _mid, codes, *_: say(connection, "subscribed", granted=[getattr(code, "value", code) for code in codes])
    client.on_publish = lambda _c, _d, _mid: say(connection, "published")
    client.on_disconnect = on_disconnect
    client.on_message = on_message
    session = {"clean_start": seconds is None, "properties": properties(PacketTypes.CONNECT, SessionExpiryInterval=seconds)} if five else {}
    client.connect(host, port, **session)
    client.loop_start()


def subscribe(connection, filters, qos):
    clients[connection].subscribe([(name, qos) for name in filters] if clients[connection]._protocol != mqtt.MQTTv5 else
                                  [(name, mqtt.SubscribeOptions(qos=qos)) for name in filters])


def publish(connection, topic, payloads, qos, retain, expirySeconds=None):
    client = clients[connection]
    five = client._protocol == mqtt.MQTTv5
    extra = {"properties": properties(PacketTypes.PUBLISH, MessageExpiryInterval=expirySeconds)} if five else {}
    for payload in payloads:
        client.publish(topic, payload, qos, retain, **extra)


def leave(connection):
    clients[connection].disconnect()


def vanish(connection):
    """Closes the socket without DISCONNECT, as if the process were killed."""
    clients[connection].socket().shutdown(socket.SHUT_RDWR)


COMMANDS = {"connect": connect, "subscribe": subscribe, "publish": publish, "leave": leave, "vanish": vanish}

for line in sys.stdin:
    command = json.loads(line)
    name = command.pop("command")
    try:
        COMMANDS[name](**command)
    except Exception as error:  # the others go on
        say(command["connection"], "failed", reason=f"{name}: {error!r}")
