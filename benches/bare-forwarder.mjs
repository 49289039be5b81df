// A minimal MQTT 3.1.1 forwarder for clean sessions: `node bare-forwarder.mjs PORT`.
//
// It is not a broker. It handles only what mqload.c sends: exact topics, one subscription per client, QoS 0 and 1.
// It parses packets in place and writes to each socket once per event-loop iteration.

import { createServer } from 'node:net';

const [CONNECT, PUBLISH, SUBSCRIBE, PINGREQ, DISCONNECT] = [1, 3, 8, 12, 14];
/** From this number of subscribers on, QoS 0 messages are buffered once per topic instead of once per socket. */
const FANOUT_MIN = 8;

const puback = Buffer.from([0x40, 2, 0, 0]);
/** By name: `{ subscribers, fanout }`. */
const topics = new Map();
const unflushed = [];

/** Collects the bytes of one event-loop iteration and passes them to `write` together. */
class Batch {
  buffer = Buffer.alloc(0);
  length = 0;

  constructor(write) {
    this.write = write;
  }

  /** Returns the offset of the copied bytes in `buffer`. */
  add(source, start, end) {
    const offset = this.length;
    if (offset === 0 && unflushed.push(this) === 1) setImmediate(flushAll);
    this.length += end - start;
    if (this.length > this.buffer.length) {
      const larger = Buffer.allocUnsafeSlow(Math.max(16_384, 2 * this.length));
      this.buffer.copy(larger, 0, 0, offset);
      this.buffer = larger;
    }
    // For a few bytes, a loop is faster than a native call.
    if (end - start < 48) for (let i = start; i < end; i++) this.buffer[offset + i - start] = source[i];
    else source.copy(this.buffer, offset, start, end);
    return offset;
  }

  flush() {
    const bytes = this.buffer.subarray(0, this.length);
    this.buffer = this.buffer.subarray(this.length);
    this.length = 0;
    this.write(bytes);
  }
}

function flushAll() {
  for (const batch of unflushed) batch.flush();
  unflushed.length = 0;
}

class Client {
  partial;
  topic;
  lastPacketId = 0;

  constructor(socket) {
    this.socket = socket;
    this.output = new Batch((bytes) => socket.write(bytes));
  }

  onData(chunk) {
    const bytes = this.partial ? Buffer.concat([this.partial, chunk]) : chunk;
    let start = 0;
    while (start + 2 <= bytes.length) {
      let length = 0;
      let body = start + 1;
      let continues = 128;
      for (let shift = 0; body < bytes.length && continues; shift += 7) {
        length |= (bytes[body] & 127) << shift;
        continues = bytes[body++] & 128;
      }
      if (continues || body + length > bytes.length) break;
      this.onPacket(bytes, start, body, body + length);
      start = body + length;
    }
    this.partial = start < bytes.length ? bytes.subarray(start) : undefined;
  }

  onPacket(bytes, start, body, end) {
    const type = bytes[start] >> 4;
    if (type === PUBLISH) this.onPublish(bytes, start, body, end);
    else if (type === SUBSCRIBE) this.onSubscribe(bytes, body, end);
    else if (type === PINGREQ) this.socket.write(Buffer.from([0xd0, 0]));
    else if (type === DISCONNECT) this.close();
    else if (type === CONNECT) this.socket.write(Buffer.from([0x20, 2, 0, 0]));
  }

  onPublish(bytes, start, body, end) {
    const topicEnd = body + 2 + ((bytes[body] << 8) | bytes[body + 1]);
    const topic = topics.get(bytes.latin1Slice(body + 2, topicEnd));
    if ((bytes[start] & 6) === 0) {
      if (topic.subscribers.length >= FANOUT_MIN) topic.fanout.add(bytes, start, end);
      else for (const { output } of topic.subscribers) output.add(bytes, start, end);
      return;
    }
    this.acknowledge((bytes[topicEnd] << 8) | bytes[topicEnd + 1]);
    for (const subscriber of topic.subscribers) subscriber.deliver(bytes, start, topicEnd, end);
  }

  onSubscribe(bytes, body, end) {
    const name = bytes.latin1Slice(body + 4, end - 1);
    if (!topics.has(name)) {
      const subscribers = [];
      const fanout = new Batch((batch) => {
        for (const { socket } of subscribers) socket.write(batch);
      });
      topics.set(name, { subscribers, fanout });
    }
    this.topic = topics.get(name);
    this.topic.subscribers.push(this);
    this.socket.write(Buffer.from([0x90, 3, bytes[body], bytes[body + 1], bytes[end - 1]]));
  }

  acknowledge(packetId) {
    puback[2] = packetId >> 8;
    puback[3] = packetId;
    this.output.add(puback, 0, 4);
  }

  /** Forwards a QoS 1 message with a new packet ID. */
  deliver(bytes, start, idOffset, end) {
    this.lastPacketId = (this.lastPacketId % 65_535) + 1;
    const offset = this.output.add(bytes, start, end) + idOffset - start;
    this.output.buffer[offset] = this.lastPacketId >> 8;
    this.output.buffer[offset + 1] = this.lastPacketId;
  }

  close() {
    this.socket.destroy();
    if (!this.topic) return;
    this.topic.subscribers.splice(this.topic.subscribers.indexOf(this), 1);
    this.topic = undefined;
  }
}

createServer({ noDelay: true }, (socket) => {
  const client = new Client(socket);
  socket.on('data', (chunk) => client.onData(chunk));
  socket.on('error', () => client.close());
}).listen({ port: Number(process.argv[2]), host: '127.0.0.1', backlog: 4096 });
