// Minimal MQTT 3.1.1 clients. They use far less CPU than a client library.

import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { connect as connectTls, type SecureContext } from 'node:tls';

const CONNACK = 0x20;
const PUBLISH = 0x30;
const PUBACK = 0x40;
const DISCONNECT = Buffer.from([0xe0, 0]);
/** These clients send no PINGREQ, and a returning session may wait minutes for a slow broker. */
const KEEP_ALIVE_SECONDS = 3600;
const PUBLISH_BATCH = 1000;
const IN_FLIGHT_MAX = 10_000;
const PACKET_IDS = 60_000;
/** A device keeps only this much of an incomplete packet. */
const KEPT_BYTES = 1024;
const SLICE_BYTES = 64 * 1024;

/** With a password, the user name is the client id by default. */
export function connectPacket(
  clientId: string,
  session: 'clean' | 'persistent' = 'persistent',
  password?: string,
  username = clientId,
): Buffer {
  const login = password === undefined ? [] : [text(username), text(password)];
  const flags = (session === 'clean' ? 2 : 0) | (login.length > 0 ? 0xc0 : 0);
  return packet(0x10, [text('MQTT'), Buffer.from([4, flags]), u16(KEEP_ALIVE_SECONDS), text(clientId), ...login]);
}

export const publishPacket = (topic: string, packetId: number | undefined, payload: Buffer): Buffer =>
  packetId === undefined
    ? packet(PUBLISH, [text(topic), payload])
    : packet(PUBLISH | 2, [text(topic), u16(packetId), payload]);

export const subscribePacket = (filter: string): Buffer =>
  packet(0x82, [Buffer.from([0, 1]), text(filter), Buffer.from([1])]);

/** `restBytes` are part of the packet, but are written separately. */
function packet(firstByte: number, parts: readonly Buffer[], restBytes = 0): Buffer {
  const body = Buffer.concat(parts);
  const header = [firstByte];
  let length = body.length + restBytes;
  for (; length >= 128; length >>= 7) header.push((length & 127) | 128);
  header.push(length);
  return Buffer.concat([Buffer.from(header), body]);
}

const u16 = (value: number): Buffer => Buffer.from([value >> 8, value & 0xff]);

function text(value: string): Buffer {
  return Buffer.concat([u16(Buffer.byteLength(value)), Buffer.from(value)]);
}

/** A connection whose reads fail when the broker closes it. */
class Connection {
  readonly socket: Socket;
  readonly #chunks: AsyncIterator<Buffer>;

  constructor(port: number) {
    this.socket = connect({ port, host: '127.0.0.1', noDelay: true }).on('error', () => {});
    this.#chunks = this.socket[Symbol.asyncIterator]();
  }

  async read(): Promise<Buffer> {
    const { done, value } = await this.#chunks.next();
    if (done) throw new Error('the broker closed the connection');
    return value;
  }

  /** Sends a CONNECT or SUBSCRIBE and waits for the response. */
  async request(bytes: Buffer): Promise<void> {
    this.socket.write(bytes);
    const response = await this.read();
    const code = response.at(-1) ?? 0;
    if (response[0] === CONNACK ? response[3] !== 0 : code >= 0x80)
      throw new Error(`the broker rejected a request: ${response.toString('hex')}`);
  }

  /** Lets the broker close first, so that TIME_WAIT does not exhaust the client's ports. */
  async disconnect(): Promise<void> {
    this.socket.write(DISCONNECT);
    while (!(await this.#chunks.next()).done);
    if (!this.socket.closed) await once(this.socket, 'close');
  }
}

/** Connects and sends each packet after the response to the previous one. The connection stays open. */
export async function openClient(port: number, packets: readonly Buffer[]): Promise<Connection> {
  const connection = new Connection(port);
  for (const request of packets) await connection.request(request);
  return connection;
}

/** Like `openClient`, but disconnects afterwards. */
export async function runClient(port: number, packets: readonly Buffer[]): Promise<void> {
  await (await openClient(port, packets)).disconnect();
}

/** Leaves an offline persistent session with one subscription. */
export const createSession = (port: number, clientId: string, filter: string): Promise<void> =>
  runClient(port, [connectPacket(clientId), subscribePacket(filter)]);

/** Resumes a session and receives `count` short messages. Returns the milliseconds until the last one. */
export const receiveQueued = (port: number, clientId: string, count: number): Promise<number> =>
  receiveAfter(port, [connectPacket(clientId)], count);

/** Like `receiveQueued`, for a connection that begins with these packets. */
export async function receiveAfter(port: number, packets: readonly Buffer[], count: number): Promise<number> {
  const startedAt = performance.now();
  const connection = new Connection(port);
  connection.socket.write(Buffer.concat(packets));
  let input: Buffer = Buffer.alloc(0);
  for (let received = 0; received < count; ) {
    input = Buffer.concat([input, await connection.read()]);
    while (input.length >= 2 && input.length >= 2 + input.readUInt8(1)) {
      if ((input.readUInt8(0) & 0xf0) === PUBLISH) {
        const topicEnd = 4 + input.readUInt16BE(2);
        connection.socket.write(packet(PUBACK, [input.subarray(topicEnd, topicEnd + 2)]));
        received++;
      }
      input = input.subarray(2 + input.readUInt8(1));
    }
  }
  const durationMs = performance.now() - startedAt;
  await connection.disconnect();
  return durationMs;
}

export interface Device {
  readonly isResumed: boolean;
  /** Publishes a payload that starts with `number`, at QoS 1. Resolves with the PUBACK. */
  publish(topic: string, number: number, bytes?: number): Promise<unknown>;
  /** Publishes a large payload as the socket drains. The device must send nothing else until it is written. */
  upload(topic: string, payload: Buffer): Promise<unknown>;
  close(): void;
}

interface TlsLogin {
  readonly port: number;
  readonly secureContext: SecureContext;
  readonly password?: string;
  /** The device gives up if it has no CONNACK after this time. */
  readonly timeoutMs: number;
}

/** Connects a persistent session that stays connected. It acknowledges each message, and reports its number. */
export async function openDevice(
  to: number | TlsLogin,
  clientId: string,
  filters: readonly string[],
  onMessage: (number: number) => void,
): Promise<Device> {
  const host = '127.0.0.1';
  const login = typeof to === 'number' ? undefined : to;
  const socket = typeof to === 'number' ? connect(to, host) : connectTls({ ...to, host, servername: 'localhost' });
  socket.setNoDelay(true).on('error', () => {});
  const close = () => void socket.destroy();
  const timeout = login && setTimeout(close, login.timeoutMs);
  /** By packet id. CONNECT has the id 0. */
  const pending = new Map<number, { resolve(body: Buffer): void; reject(error: Error): void }>();
  const write = (bytes: Buffer) => {
    if (socket.writableCorked === 0) {
      socket.cork();
      setImmediate(() => socket.uncork());
    }
    socket.write(bytes);
  };
  const request = (id: number, bytes: Buffer) =>
    new Promise<Buffer>((resolve, reject) => {
      if (socket.destroyed) throw new Error('the broker closed the connection');
      pending.set(id, { resolve, reject });
      write(bytes);
    });
  const onPacket = (type: number, body: Buffer) => {
    if (type === PUBLISH) {
      const topicEnd = 2 + body.readUInt16BE();
      write(packet(PUBACK, [body.subarray(topicEnd, topicEnd + 2)]));
      return onMessage(body.readUInt32BE(topicEnd + 2));
    }
    const id = type === CONNACK ? 0 : body.readUInt16BE();
    if (type === CONNACK ? body[1] === 0 : !body.includes(0x80, 2)) pending.get(id)?.resolve(body);
    else pending.get(id)?.reject(new Error(`the broker rejected a request: ${body.toString('hex')}`));
    pending.delete(id);
  };
  let input: Buffer = Buffer.alloc(0);
  let skippedBytes = 0;
  socket.on('data', (chunk: Buffer) => {
    input = input.length === 0 ? chunk : Buffer.concat([input, chunk]);
    while (input.length >= 3) {
      let [start, length] = [1, 0];
      do length += ((input[start] ?? 0) & 127) << (7 * (start - 1));
      while ((input[start++] ?? 0) >= 128);
      const end = start + length - skippedBytes;
      if (input.length < end) break;
      onPacket(input.readUInt8(0) & 0xf0, input.subarray(start, end));
      [input, skippedBytes] = [input.subarray(end), 0];
    }
    if (input.length <= KEPT_BYTES) return;
    skippedBytes += input.length - KEPT_BYTES;
    input = input.subarray(0, KEPT_BYTES);
  });
  socket.on('close', () => {
    for (const { reject } of pending.values()) reject(new Error('the broker closed the connection'));
  });
  const [flags] = await request(0, connectPacket(clientId, 'persistent', login?.password));
  clearTimeout(timeout);
  if (filters.length > 0)
    await request(1, packet(0x82, [u16(1), ...filters.flatMap((one) => [text(one), Buffer.of(1)])]));
  let id = 0;
  const publish = (topic: string, number: number, bytes = 64) => {
    const payload = Buffer.allocUnsafe(bytes).fill(0);
    payload.writeUInt32BE(number);
    id = (id % PACKET_IDS) + 1;
    return request(id, packet(PUBLISH | 2, [text(topic), u16(id), payload]));
  };
  const writeSlices = async (payload: Buffer) => {
    for (let from = 0; from < payload.length; from += SLICE_BYTES)
      await new Promise((written) => socket.write(payload.subarray(from, from + SLICE_BYTES), written));
  };
  const upload = (topic: string, payload: Buffer) => {
    id = (id % PACKET_IDS) + 1;
    return Promise.all([
      request(id, packet(PUBLISH | 2, [text(topic), u16(id)], payload.length)),
      writeSlices(payload),
    ]);
  };
  return { isResumed: flags === 1, publish, upload, close };
}

export interface Messages {
  readonly count: number;
  readonly retain?: boolean;
  topic(index: number): string;
  payload?(index: number): Buffer;
}

/** Publishes at QoS 1. Resolves when all messages are acknowledged. */
export async function publishAll(port: number, messages: Messages): Promise<void> {
  const { count, topic, payload = () => Buffer.alloc(50) } = messages;
  const connection = await openClient(port, [connectPacket('publisher', 'clean')]);
  let pubackBytes = 0;
  for (let sent = 0; sent < count; ) {
    const batch = Array.from({ length: Math.min(PUBLISH_BATCH, count - sent) }, (_, i) => {
      const id = ((sent + i) % PACKET_IDS) + 1;
      return packet(PUBLISH | (messages.retain ? 3 : 2), [text(topic(sent + i)), u16(id), payload(sent + i)]);
    });
    connection.socket.write(Buffer.concat(batch));
    sent += batch.length;
    const required = sent === count ? count : sent - IN_FLIGHT_MAX;
    while (pubackBytes < required * 4) pubackBytes += (await connection.read()).length;
  }
  await connection.disconnect();
}

/** Calls `work` with 0 to `count` - 1, with at most `concurrency` calls in flight. */
export async function concurrently(
  count: number,
  concurrency: number,
  work: (index: number) => Promise<unknown>,
): Promise<void> {
  let next = 0;
  const worker = async () => {
    while (next < count) await work(next++);
  };
  await Promise.all(Array.from({ length: concurrency }, worker));
}
