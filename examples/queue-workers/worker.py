"""A worker with Eclipse Paho (paho-mqtt 2 or later). It handles one job at a time, and acknowledges it afterwards."""

import json
import os
import queue
import signal
import sys
import time
from urllib.parse import urlparse

import paho.mqtt.client as mqtt
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties
from paho.mqtt.reasoncodes import ReasonCode

QUEUE = "$share/workers/jobs/#"
SERVER = urlparse(os.environ.get("MQTT_URL", "mqtt://127.0.0.1:1883"))

exit_code: int | None = None


def handle(payload: bytes) -> None:
    """Replace this with your work. A job can run twice."""
    time.sleep(json.loads(payload)["seconds"])


def stop(code: int) -> None:
    global exit_code
    exit_code = code


def on_connect(client, _userdata, _flags, reason, _properties) -> None:
    if reason.is_failure:
        print(f"connection failed: {reason}")
    else:
        client.subscribe(QUEUE, qos=1)


def on_subscribe(_client, _userdata, _mid, reasons, _properties) -> None:
    if reasons[0].is_failure:
        print(f"cannot subscribe: {reasons[0]}")
        stop(1)
    else:
        print("waiting for jobs")


def work_until_disconnected() -> None:
    """Each connection has its own client, because a packet id means another job on the next one."""
    jobs: queue.SimpleQueue[mqtt.MQTTMessage | None] = queue.SimpleQueue()
    client = mqtt.Client(
        mqtt.CallbackAPIVersion.VERSION2, protocol=mqtt.MQTTv5, manual_ack=True, reconnect_on_failure=False
    )
    client.on_connect = on_connect
    client.on_subscribe = on_subscribe
    client.on_message = lambda _client, _userdata, job: jobs.put(job)
    client.on_disconnect = lambda *_: jobs.put(None)
    properties = Properties(PacketTypes.CONNECT)
    properties.ReceiveMaximum = 1
    client.connect(SERVER.hostname, SERVER.port or 1883, keepalive=30, properties=properties)
    client.loop_start()  # this thread answers the keep alive while a job runs

    reason = "Normal disconnection"
    details = Properties(PacketTypes.DISCONNECT)
    while exit_code is None:
        try:
            job = jobs.get(timeout=1)
        except queue.Empty:
            continue
        if job is None:
            break
        print(f"started {job.topic}")
        try:
            handle(job.payload)
        except Exception as error:
            print(f"failed {job.topic}: {error}")
            if job.qos == 0:
                continue  # it cannot be retried, and a disconnect would count against the next job
            reason = "Unspecified error"  # Paho cannot send a PUBACK with an error code
            details.ReasonString = repr(error)[:1000]
            break
        print(f"finished {job.topic}")
        client.ack(job.mid, job.qos)
    client.disconnect(ReasonCode(PacketTypes.DISCONNECT, reason), details)
    client.loop_stop()


sys.stdout.reconfigure(line_buffering=True)
for number in (signal.SIGINT, signal.SIGTERM):
    signal.signal(number, lambda *_: stop(0))
while exit_code is None:
    try:
        work_until_disconnected()
    except OSError as error:
        print(f"connection failed: {error}")
    if exit_code is None:
        time.sleep(1)
sys.exit(exit_code)
