// What grpc-js uses of node:http2, so that its own channels, keepalive, backoff and deadlines run. Headers are JSON,
// and only the connection has flow control.
//
//   frame: payload length (4 bytes), type (1), stream id (4), payload

import { EventEmitter } from 'node:events';
import { constants } from 'node:http2';
import { Duplex } from 'node:stream';
import type { NetModule } from './network-modules.js';
import type { Socket } from './socket.js';

const TYPES = [
  'settings',
  'ping',
  'pong',
  'goaway',
  'request',
  'response',
  'final response',
  'data',
  'end',
  'trailers',
  'reset',
] as const;
type FrameType = (typeof TYPES)[number];
type Headers = Readonly<Record<string, unknown>>;
type Done = (error?: Error | null) => void;

const HEADER_BYTES = 9;
const NO_PAYLOAD = Buffer.alloc(0);
const { NGHTTP2_NO_ERROR, NGHTTP2_CANCEL, NGHTTP2_REFUSED_STREAM, NGHTTP2_FLAG_END_STREAM } = constants;

/** As in Node, the values of a repeated header are joined, and only the status is a number. */
const encode = (headers: Headers): Buffer =>
  Buffer.from(
    JSON.stringify(headers, (name, value) => (name === '' || name === ':status' ? value : [value].flat().join(', '))),
  );

/** Node settles pending promises between two frames. grpc-js needs that to notice a GOAWAY right after SETTINGS. */
const afterPromises = (act: () => void): void => queueMicrotask(() => process.nextTick(act));

class Stream extends Duplex {
  readonly session: Session;
  readonly id: number;
  rstCode = NGHTTP2_NO_ERROR;
  headersSent = false;
  #waitsForTrailers = false;
  #isClosed = false;
  readonly #openSides = new Set(['local', 'remote']);

  constructor(session: Session, id: number) {
    super({ autoDestroy: false });
    this.session = session;
    this.id = id;
    session.streams.set(id, this);
  }

  respond(headers: Headers, { endStream = false, waitForTrailers = false } = {}): void {
    this.headersSent = true;
    this.#waitsForTrailers = waitForTrailers;
    this.#send(endStream ? 'final response' : 'response', encode(headers));
    if (endStream) this.#end('local');
  }

  sendTrailers(headers: Headers): void {
    this.#send('trailers', encode(headers));
    this.#end('local');
  }

  close(code = NGHTTP2_NO_ERROR): void {
    this.#send('reset', Buffer.of(code));
    this.onClosed(code);
  }

  onFrame(type: FrameType, payload: Buffer): void {
    if (this.#isClosed) return;
    const headers = () => JSON.parse(payload.toString());
    if (type === 'reset') this.onClosed(payload.readUInt8());
    else if (type === 'data') this.push(payload);
    else if (type === 'response') this.emit(type, headers(), 0);
    else {
      if (type !== 'end') this.emit(type === 'trailers' ? type : 'response', headers(), NGHTTP2_FLAG_END_STREAM);
      this.push(null);
      this.#end('remote');
    }
  }

  /** Without an error, the data that has arrived is read first. */
  onClosed(code: number): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.rstCode = code;
    Object.defineProperty(this, 'closed', { value: true });
    if (code !== NGHTTP2_NO_ERROR || this.readableEnded) process.nextTick(() => this.destroy());
    else {
      this.once('end', () => this.destroy()).push(null);
      if (this.readableFlowing === null) this.resume();
      else this.read(0);
    }
  }

  override _read(): void {}

  override _write(bytes: Buffer, _encoding: string, done: Done): void {
    this.#send('data', bytes);
    this.session.whenWritable(done);
  }

  override _final(done: Done): void {
    if (!this.#waitsForTrailers) {
      this.#send('end');
      this.#end('local');
    } else if (!this.#isClosed) this.emit('wantTrailers');
    done();
  }

  override _destroy(error: Error | null, done: Done): void {
    this.close(NGHTTP2_CANCEL);
    this.session.onStreamDestroyed(this.id);
    done(error);
  }

  #send(type: FrameType, payload?: Buffer): void {
    if (!this.#isClosed && (this.#openSides.has('local') || type === 'reset'))
      this.session.send(type, this.id, payload);
  }

  #end(side: 'local' | 'remote'): void {
    this.#openSides.delete(side);
    if (this.#openSides.size === 0) this.onClosed(NGHTTP2_NO_ERROR);
  }
}

class Session extends EventEmitter {
  readonly socket: Socket;
  readonly streams = new Map<number, Stream>();
  readonly state = {};
  closed = false;
  destroyed = false;
  readonly #server: EventEmitter | undefined;
  readonly #pings: ((error: null, durationMs: number) => void)[] = [];
  readonly #writers: Done[] = [];
  #unparsed: Buffer[] = [];
  /** What the first frame in #unparsed still lacks. */
  #missingBytes = 0;
  #nextId = 1;

  constructor(socket: Socket, server?: EventEmitter) {
    super();
    this.socket = socket;
    this.#server = server;
    socket.on('data', (bytes: Buffer) => this.#onBytes(bytes)).resume();
    socket.on('drain', () => this.#resumeWriters()).on('error', () => {});
    socket.once('close', () => {
      this.destroy();
      process.nextTick(() => this.emit('close'));
    });
    this.send('settings');
  }

  send(type: FrameType, id = 0, payload: Buffer = NO_PAYLOAD): void {
    if (!this.socket.writable) return;
    const frame = Buffer.allocUnsafe(HEADER_BYTES + payload.length);
    frame.writeUInt32BE(id, frame.writeUInt8(TYPES.indexOf(type), frame.writeUInt32BE(payload.length)));
    frame.set(payload, HEADER_BYTES);
    this.socket.write(frame);
  }

  whenWritable(done: Done): void {
    if (this.socket.writableNeedDrain) this.#writers.push(done);
    else process.nextTick(done);
  }

  request(headers: Headers): Stream {
    if (this.closed || this.destroyed) throw new Error('the session is closed');
    const stream = new Stream(this, this.#nextId++);
    this.send('request', stream.id, encode(headers));
    return stream;
  }

  ping(done: (error: null, durationMs: number) => void): boolean {
    this.#pings.push(done);
    this.send('ping');
    return true;
  }

  close(done?: () => void): void {
    if (this.closed || this.destroyed) return;
    this.closed = true;
    if (done) this.once('close', done);
    this.send('goaway');
    if (this.streams.size === 0) this.destroy();
  }

  onStreamDestroyed(id: number): void {
    this.streams.delete(id);
    if (this.closed && this.streams.size === 0) this.destroy();
  }

  destroy(): void {
    if (this.destroyed) return;
    this.destroyed = true;
    if (this.closed && this.streams.size === 0) this.socket.end(() => this.socket.destroy());
    else this.socket.destroy();
    for (const stream of this.streams.values()) stream.onClosed(NGHTTP2_CANCEL);
    this.#resumeWriters();
  }

  ref(): void {}
  unref(): void {}
  setLocalWindowSize(): void {}

  #resumeWriters(): void {
    for (const done of this.#writers.splice(0)) process.nextTick(done);
  }

  #onBytes(bytes: Buffer): void {
    this.#unparsed.push(bytes);
    this.#missingBytes -= bytes.length;
    if (this.#missingBytes > 0) return;
    let rest = this.#unparsed.length === 1 ? bytes : Buffer.concat(this.#unparsed);
    while (!this.destroyed && rest.length >= HEADER_BYTES && rest.length >= HEADER_BYTES + rest.readUInt32BE()) {
      const [type, end] = [TYPES[rest.readUInt8(4)], HEADER_BYTES + rest.readUInt32BE()];
      if (type === undefined)
        this.destroy(); // the peer speaks another protocol
      else this.#onFrame(type, rest.readUInt32BE(5), rest.subarray(HEADER_BYTES, end));
      rest = rest.subarray(end);
    }
    this.#unparsed = rest.length === 0 ? [] : [rest];
    this.#missingBytes = rest.length < HEADER_BYTES ? 0 : HEADER_BYTES + rest.readUInt32BE() - rest.length;
  }

  #onFrame(type: FrameType, id: number, payload: Buffer): void {
    if (type === 'settings') this.emit('remoteSettings', {});
    else if (type === 'ping') this.send('pong');
    else if (type === 'pong') this.#pings.shift()?.(null, 0);
    else if (type === 'goaway') afterPromises(() => this.#onGoaway());
    else if (type !== 'request') this.streams.get(id)?.onFrame(type, payload);
    else if (this.closed) this.send('reset', id, Buffer.of(NGHTTP2_REFUSED_STREAM));
    else this.#server?.emit('stream', new Stream(this, id), JSON.parse(payload.toString()));
  }

  #onGoaway(): void {
    if (this.destroyed) return;
    this.emit('goaway', NGHTTP2_NO_ERROR, 0);
    this.close();
  }
}

export const http2Module = (net: NetModule): object => ({
  constants,
  getDefaultSettings: () => ({ initialWindowSize: 65_535 }),
  connect: (_: string, { createConnection }: { createConnection: () => Socket }) => new Session(createConnection()),
  createServer() {
    const server = net.createServer((socket: Socket) => server.emit('session', new Session(socket, server)));
    return Object.assign(server, { setTimeout() {}, updateSettings() {} });
  },
});
