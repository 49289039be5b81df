// The MQTT 3.1.1 clients of connected-fleet.ts. Each program answers the questions of its parent.
//
//   node connected-fleet-clients.mjs PORTS CERTIFICATE observers
//   node connected-fleet-clients.mjs PORTS CERTIFICATE patient|impatient PART FIRST COUNT
import { readFileSync } from 'node:fs';
import { connect } from 'node:net';
import { setPriority } from 'node:os';
import tls from 'node:tls';

const [portList, certificate, role, ...share] = process.argv.slice(2);
const ports = portList.split(',').map(Number);
const secureContext = certificate && tls.createSecureContext({ ca: readFileSync(certificate), ecdhCurve: 'X25519' });
const [CONNACK, PUBLISH, PUBACK, SUBACK] = [2, 3, 4, 9];
const CONNECT_TIMEOUT_MS = 10_000;
const TICK_MS = 50;
const BIRTH_ID = 65_534;
const SUBSCRIBE_ID = 65_535;

function dial(port, localAddress) {
  const socket = connect({ port, host: '127.0.0.1', localAddress, noDelay: true });
  return secureContext ? tls.connect({ socket, secureContext, servername: 'localhost' }) : socket;
}

const word = (value) => Buffer.from([value >> 8, value & 255]);
const text = (value) => Buffer.concat([word(value.length), Buffer.from(value)]);
function packet(first, ...parts) {
  const body = Buffer.concat(parts);
  const length = body.length < 128 ? [body.length] : [(body.length & 127) | 128, body.length >> 7];
  return Buffer.concat([Buffer.from([first, ...length]), body]);
}
/** A persistent session with a keep alive of 60 s. The will is retained, at QoS 1. */
function connectPacket(id, willTopic) {
  const will = willTopic ? [text(willTopic), text('offline')] : [];
  return packet(0x10, text('MQTT'), Buffer.from([4, willTopic ? 0x2c : 0]), word(60), text(id), ...will);
}
const subscribePacket = (filters) =>
  packet(0x82, word(SUBSCRIBE_ID), ...filters.flatMap((filter) => [text(filter), Buffer.from([1])]));
const publishPacket = (topic, id, payload, { retain = false } = {}) =>
  packet(retain ? 0x33 : 0x32, text(topic), word(id), Buffer.from(payload));

/** Calls `onPacket(type, body)` for each packet except PUBLISH, which is acknowledged and passed to `onMessage`. */
function read(socket, onPacket, onMessage) {
  let rest;
  const onPublish = (body, hasId) => {
    const end = 2 + body.readUInt16BE(0);
    if (hasId) socket.write(packet(0x40, body.subarray(end, end + 2)));
    onMessage(body.toString('latin1', 2, end), body.toString('latin1', hasId ? end + 2 : end));
  };
  socket.on('error', () => {});
  socket.on('data', (chunk) => {
    const bytes = rest ? Buffer.concat([rest, chunk]) : chunk;
    let at = 0;
    while (at + 2 <= bytes.length) {
      const isLong = bytes[at + 1] > 127;
      const start = at + (isLong ? 3 : 2);
      const end = start + (isLong ? (bytes[at + 1] & 127) + (bytes[at + 2] << 7) : bytes[at + 1]);
      if (end > bytes.length) break;
      if (bytes[at] >> 4 === PUBLISH) onPublish(bytes.subarray(start, end), (bytes[at] & 6) !== 0);
      else onPacket(bytes[at] >> 4, bytes.subarray(start, end));
      at = end;
    }
    rest = at < bytes.length ? bytes.subarray(at) : undefined;
  });
}

function runDevices(part, first, count) {
  // Real devices take no CPU time from the server. Impatient ones need its priority to exceed its capacity, and
  // those with TLS to finish their handshakes in time.
  if (role === 'patient' && !secureContext) setPriority(10);
  const totals = { ready: 0, refused: 0, failed: 0, commands: 0, sessionsLost: 0 };
  const acknowledged = [];
  const idOf = (number) => `device-${((number * 2_654_435_761) >>> 0).toString(16)}`; // in no order
  const devices = Array.from({ length: count }, (_, i) => ({ id: idOf(first + i), sent: 0, backoff: 0.5 }));

  const socketsOf = new Map(ports.map((port) => [port, 0]));

  /** Like a load balancer, a device tries the nodes with the fewest sockets first, until one accepts its socket. */
  function attempt(device, untried = ports) {
    const [port] = untried.toSorted((a, b) => socketsOf.get(a) - socketsOf.get(b));
    socketsOf.set(port, socketsOf.get(port) + 1);
    const localAddress = `127.0.${part + 1}.${1 + Math.floor(Math.random() * 200)}`; // one address has too few ports
    const socket = dial(port, localAddress);
    let isDown = false;
    socket.on('error', ({ code }) => (isDown = code === 'ECONNREFUSED'));
    const deadline = setTimeout(() => socket.destroy(), CONNECT_TIMEOUT_MS);
    const publishBirth = () => socket.write(publishPacket(`state/${device.id}`, BIRTH_ID, 'online', { retain: true }));
    const onConnack = ([isResumed, code]) => {
      clearTimeout(deadline);
      if (code !== 0) {
        totals.refused++;
        socket.destroy();
      } else if (device.isSubscribed && isResumed) publishBirth();
      else {
        if (device.isSubscribed) totals.sessionsLost++;
        socket.write(subscribePacket([`command/${device.id}`, 'command/all']));
      }
    };
    const onPuback = (id) => {
      if (id === BIRTH_ID) {
        device.socket = socket;
        totals.ready++;
      } else acknowledged.push(`${device.id} ${id}`);
    };
    const onPacket = (type, body) => {
      if (type === CONNACK) onConnack(body);
      else if (type === PUBACK) onPuback(body.readUInt16BE(0));
      else if (type === SUBACK) {
        device.isSubscribed = true;
        publishBirth();
      }
    };
    read(socket, onPacket, () => {
      if (!device.hasCommand) totals.commands++;
      device.hasCommand = true;
    });
    socket.on('close', () => {
      clearTimeout(deadline);
      socketsOf.set(port, socketsOf.get(port) - 1);
      const others = untried.filter((other) => other !== port);
      if (isDown && others.length > 0) return attempt(device, others);
      if (device.socket) totals.ready--;
      else totals.failed++;
      device.backoff = device.socket || role === 'impatient' ? 1 : Math.min(8, 2 * device.backoff);
      device.socket = undefined;
      setTimeout(attempt, (1000 + Math.random() * 4000) * device.backoff, device);
    });
    socket.write(connectPacket(device.id, `state/${device.id}`));
  }

  for (const device of devices) setTimeout(attempt, Math.random() * 5000, device);
  // Each tick serves its share of a minute. Ticks that this program misses are not made up for.
  let next = 0;
  let owed = 0;
  setInterval(() => {
    for (owed += (count * TICK_MS) / 60_000; owed >= 1; owed--) {
      const device = devices[next++ % count];
      device.socket?.write(publishPacket(`telemetry/${device.id}`, ++device.sent, String(device.sent).padEnd(64)));
    }
  }, TICK_MS);
  return { totals: () => totals, acknowledged: () => acknowledged };
}

/** Keeps a client connected and subscribed. Its `socket` is set while it is. */
function observe(id, filters, onMessage) {
  const client = {};
  let node = ports.length - 1;
  const attempt = () => {
    const socket = dial(ports[node]);
    socket.on('error', ({ code }) => {
      if (code === 'ECONNREFUSED') node = (node + 1) % ports.length;
    });
    const deadline = setTimeout(() => socket.destroy(), CONNECT_TIMEOUT_MS);
    const ping = setInterval(() => socket.write(packet(0xc0)), 20_000);
    const onPacket = (type, [isResumed, code]) => {
      if (type === CONNACK && code === 0 && !isResumed) socket.write(subscribePacket(filters));
      else if (type === SUBACK || (type === CONNACK && code === 0)) {
        clearTimeout(deadline);
        client.socket = socket;
      }
    };
    read(socket, onPacket, onMessage);
    socket.on('close', () => {
      clearTimeout(deadline);
      clearInterval(ping);
      client.socket = undefined;
      setTimeout(attempt, 500);
    });
    socket.write(connectPacket(id));
  };
  attempt();
  return client;
}

/** A backend that receives all telemetry and states, and a probe that sends itself a stored message every 100 ms. */
function runObservers() {
  const telemetry = new Set();
  const offline = new Set();
  const backend = observe('backend', ['telemetry/#', 'state/#'], (topic, payload) => {
    const [kind, id] = topic.split('/');
    if (kind === 'telemetry') telemetry.add(`${id} ${payload.trim()}`);
    else if (payload === 'offline') offline.add(id);
    else offline.delete(id);
  });
  let heardMs = performance.now();
  let waitMs = 0;
  let sent = 0;
  const probe = observe('probe', ['probe'], (_, sentMs) => {
    waitMs = Math.max(waitMs, performance.now() - Math.min(heardMs, Number(sentMs)));
    heardMs = performance.now();
  });
  setInterval(() => probe.socket?.write(publishPacket('probe', (sent++ % 60_000) + 1, String(performance.now()))), 100);
  return {
    isReady: () => backend.socket !== undefined && probe.socket !== undefined,
    offline: () => offline.size,
    missing: (keys) => keys.filter((key) => !telemetry.has(key)).length,
    command: () => backend.socket.write(publishPacket('command/all', 1, 'update')),
    /** Returns the longest wait since the last call. */
    takeWaitMs: () => {
      const longestMs = Math.max(waitMs, performance.now() - heardMs);
      waitMs = 0;
      heardMs = performance.now();
      return longestMs;
    },
  };
}

const answers = role === 'observers' ? runObservers() : runDevices(...share.map(Number));
process.on('message', ({ question, argument }) => process.send(answers[question](argument)));
process.on('disconnect', () => process.exit());
