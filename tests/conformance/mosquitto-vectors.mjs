#!/usr/bin/env node
// node tests/conformance/mosquitto-vectors.mjs --vectors DIR --port N
//
// Sends the packet sequences of Mosquitto's tests (see README.md) to a broker, and compares which clients are
// disconnected. With several --port options, connections go round-robin to the nodes of one cluster.
//
// Reason codes and CONNACK properties are not compared, because the specification often leaves them to the broker.
import { once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { parseArgs } from 'node:util';

const { vectors, port: ports = [] } = parseArgs({
  options: { vectors: { type: 'string' }, port: { type: 'string', multiple: true } },
}).values;
if (vectors === undefined || ports.length === 0) {
  console.log('usage: mosquitto-vectors.mjs --vectors .../test/broker/data --port 1883');
  process.exit(2);
}

/** Timeout for an optional response. */
const PATIENCE_MS = 2000;
const PINGREQ = Buffer.from([0xc0, 0]);
const PINGRESP = 0xd0;
const PUBREL = Buffer.from([0x62, 2, 0, 1]);

let connections = 0;

/** A connection and the packets received on it. */
class Peer {
  #bytes = Buffer.alloc(0);
  #wake = () => {};
  isClosed = false;

  static async dial() {
    const peer = new Peer();
    peer.socket = connect(Number(ports[connections++ % ports.length]), '127.0.0.1');
    peer.socket.on('error', () => {}); // close follows
    peer.socket.on('data', (chunk) => {
      peer.#bytes = Buffer.concat([peer.#bytes, chunk]);
      peer.#wake();
    });
    peer.socket.on('close', () => {
      peer.isClosed = true;
      peer.#wake();
    });
    await once(peer.socket, 'connect');
    return peer;
  }

  /**
   * Returns the first byte of the next packet, or undefined if the broker closes the connection or does not respond.
   */
  async next() {
    const deadline = Date.now() + PATIENCE_MS;
    for (let packet = this.#take(); ; packet = this.#take()) {
      if (packet !== undefined || this.isClosed || Date.now() >= deadline) return packet;
      await new Promise((resolve) => {
        const timer = setTimeout(resolve, deadline - Date.now());
        this.#wake = () => {
          clearTimeout(timer);
          resolve();
        };
      });
    }
  }

  #take() {
    let [length, at] = [0, 1];
    for (let shift = 0; ; shift += 7, at++) {
      const byte = this.#bytes[at];
      if (byte === undefined) return undefined;
      length |= (byte & 0x7f) << shift;
      if (byte < 0x80) break;
    }
    if (this.#bytes.length < at + 1 + length) return undefined;
    const [first] = this.#bytes;
    this.#bytes = this.#bytes.subarray(at + 1 + length);
    return first;
  }
}

/** Sends the sequence, and returns the outcome for the client. */
async function outcomeOf({ msgs, connect: isConnected }, version) {
  const peer = await Peer.dial();
  if (isConnected) {
    peer.socket.write(connectPacket('vectors', version));
    await peer.next();
  }
  for (const { type, payload, ...message } of msgs) {
    if (type === 'send') peer.socket.write(bytesOf(payload));
    else if (type === 'recv') await peer.next();
    else if (type === 'publish') await publish({ payload, ...message });
  }
  peer.socket.write(PINGREQ);
  for (let first = await peer.next(); first !== undefined && first !== PINGRESP; ) first = await peer.next();
  const outcome = peer.isClosed ? 'disconnected' : 'kept';
  peer.socket.destroy();
  return outcome;
}

/** Publishes a message from another client. */
async function publish({ topic, qos, payload }) {
  const peer = await Peer.dial();
  peer.socket.write(connectPacket('publisher', 4));
  await peer.next();
  const body = Buffer.concat([text(topic), Buffer.from(qos > 0 ? [0, 1] : []), Buffer.from(payload)]);
  peer.socket.write(Buffer.concat([Buffer.from([0x30 | (qos << 1), body.length]), body]));
  if (qos > 0) await peer.next();
  if (qos === 2) {
    peer.socket.write(PUBREL);
    await peer.next();
  }
  peer.socket.destroy();
}

function connectPacket(clientId, version) {
  const head = [text(version === 3 ? 'MQIsdp' : 'MQTT'), Buffer.from([version, 2, 0, 60])];
  const body = Buffer.concat([...head, Buffer.from(version === 5 ? [0] : []), text(clientId)]);
  return Buffer.concat([Buffer.from([0x10, body.length]), body]);
}

const text = (value) => Buffer.concat([number(Buffer.byteLength(value), 2), Buffer.from(value)]);

function number(value, width) {
  const bytes = Buffer.alloc(width);
  bytes.writeUIntBE(value, 0, width);
  return bytes;
}

/** Parses the vector notation: hex, 'text', and numbers with a letter prefix for their width. */
function bytesOf(notation) {
  const parts = notation.match(/'[^']*'|\S+/g) ?? [];
  return Buffer.concat(
    parts.map((part) => {
      const value = Number(part.slice(1));
      if (part.startsWith("'")) return Buffer.from(part.slice(1, -1));
      if (part.startsWith('i')) return number(value, 1);
      if (/^[Hkms]/.test(part)) return number(value, 2);
      if (part.startsWith('L')) return number(value, 4);
      return /^[vr]/.test(part) ? variableByteInteger(value) : Buffer.from(part, 'hex');
    }),
  );
}

/** Uses as many bytes as needed, even beyond the protocol limit of four. */
function variableByteInteger(value) {
  const bytes = [];
  for (let rest = value; bytes.length === 0 || rest > 0; rest = Math.floor(rest / 128))
    bytes.push((rest % 128) | (rest > 127 ? 128 : 0));
  return Buffer.from(bytes);
}

const differences = readFileSync(new URL('mosquitto-differences.txt', import.meta.url), 'utf8').split('\n');
const known = new Set(differences.filter((line) => line !== '' && !line.startsWith('#')));
const differing = new Set();
let sequences = 0;
for (const file of readdirSync(vectors).toSorted()) {
  for (const { group, tests, ...common } of JSON.parse(readFileSync(join(vectors, file), 'utf8'))) {
    for (const test of tests) {
      const {
        ver,
        expect_disconnect: isFault,
        ...sequence
      } = {
        ver: 4,
        connect: true,
        expect_disconnect: true,
        ...common,
        ...test,
      };
      const outcome = await outcomeOf(sequence, ver);
      sequences++;
      if (outcome !== (isFault ? 'disconnected' : 'kept'))
        differing.add(`${group} › ${test.name}: ${outcome}`.replaceAll(/\s+/g, ' '));
    }
  }
}
const surprises = [
  ...[...differing].filter((line) => !known.has(line)).map((line) => `DIFFERS: ${line}`),
  ...[...known].filter((line) => !differing.has(line)).map((line) => `NO LONGER DIFFERS: ${line}`),
];
for (const line of surprises) console.log(line);
console.log(`${sequences} sequences, ${differing.size} decided otherwise than Mosquitto does`);
process.exit(surprises.length === 0 ? 0 : 1);
