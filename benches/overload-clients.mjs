// Clients that overload a broker: `node overload-clients.mjs LOAD PORT SECONDS`.
// They write raw packets, because client libraries do not allow most of this behavior.

import { once } from 'node:events';
import { connect } from 'node:net';

const [load, port, seconds] = process.argv.slice(2);

const text = (value) => Buffer.concat([Buffer.from([0, value.length]), Buffer.from(value)]);
const publishPacket = (topic, payloadBytes) => packet(0x30, text(topic), Buffer.alloc(payloadBytes, 'x'));
const times = (count, work) => Promise.all(Array.from({ length: count }, (_, index) => work(index)));

function packet(firstByte, ...parts) {
  const body = Buffer.concat(parts);
  const header = [firstByte];
  for (let rest = body.length; rest > 0; rest >>= 7) header.push((rest & 127) | (rest > 127 ? 128 : 0));
  return Buffer.concat([Buffer.from(header), body]);
}

async function openClient(id) {
  const socket = connect({ port: Number(port), host: '127.0.0.1', noDelay: true }).on('error', () => {});
  socket.write(packet(0x10, text('MQTT'), Buffer.from([4, 2, 0, 60]), text(id)));
  await once(socket, 'data');
  return socket;
}

async function subscribe(id, topic) {
  const socket = await openClient(id);
  socket.write(packet(0x82, Buffer.from([0, 1]), text(topic), Buffer.from([0])));
  await once(socket, 'data');
  return socket;
}

/** Writes the same bytes as fast as the broker reads them, until the broker closes the connection. */
async function flood(id, bytes) {
  const socket = await openClient(id);
  while (!socket.destroyed) await new Promise((resolve) => socket.write(bytes, () => setImmediate(resolve)));
}

const LOADS = {
  reconnects: () =>
    times(50, async (index) => {
      for (let n = 0; ; n++) (await openClient(`client-${index}-${n}`)).resetAndDestroy();
    }),
  'small-messages': () => {
    const burst = Buffer.concat(Array(8192).fill(publishPacket('a/b', 1)));
    return times(50, (index) => flood(`publisher-${index}`, burst));
  },
  'fanout-flood': async () => {
    await times(200, async (index) => (await subscribe(`subscriber-${index}`, 'wide')).resume());
    const burst = Buffer.concat(Array(500).fill(publishPacket('wide', 100)));
    await times(10, (index) => flood(`publisher-${index}`, burst));
  },
  'stalled-subscribers': async () => {
    const topics = Array.from({ length: 1000 }, (_, index) => `to/${index}`);
    for (const topic of topics) (await subscribe(topic, topic)).pause();
    await flood('publisher', Buffer.concat(topics.map((topic) => publishPacket(topic, 5000))));
  },
  'largest-packets': () => {
    const largest = publishPacket('large', 64 * 2 ** 20 - 32);
    return times(100, (index) => flood(`publisher-${index}`, largest));
  },
};

setTimeout(() => process.exit(0), Number(seconds) * 1000);
await LOADS[load]();
