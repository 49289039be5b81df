// A listener process owns client sockets and relays their bytes to and from the server. It does not parse MQTT or store
// anything.
//
//   - It executes the server's commands and has no settings or log of its own.
//   - It exits when the server does, and its clients reconnect.

import type { Duplex } from 'node:stream';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { nextTurn } from '@robustmq/stdx/pause';
import type { LimitName } from '../../limits/limit-violation-reporter.js';
import { LoginBackpressure } from '../../limits/login-backpressure.js';
import { LoginAllowance } from '../../limits/login-pacer.js';
import { OpenSocketLimiter } from '../../limits/open-socket-limiter.js';
import { MqttError } from '../../protocol/errors.js';
import type { Listener } from '../transport/listener-interface.js';
import { openListener } from '../transport/open-listener.js';
import type { ClientTransport } from '../transport/transport.js';
import { ClientRelay } from './client-relay.js';
import {
  ALIVE_EVERY_MS,
  type Capacity,
  FRAMES_VERSION,
  type Grant,
  type Level,
  type ListenerAddress,
  type Opened,
  type Order,
  type Report,
} from './control-messages.js';
import { ALL_UNREAD_BYTES_MAX } from './flow-control-limits.js';
import { ClientNumbers, IpcChannel } from './ipc-channel.js';
import { FrameKind } from './ipc-frames.js';

/** In a storm, the server learns of the memory after this many connections. */
const REPORT_CONNECTIONS = 32;

export interface ListenerProcessDeps {
  /** The stream to the server. */
  readonly server: Duplex;
  readonly clock: Clock;
  /** Returns the CPU time used by this process, in seconds. */
  readonly cpuSeconds: () => number;
  /** Returns the resident memory that this process does not share with the server. */
  readonly residentBytes?: () => number;
}

export class ListenerProcess {
  readonly #deps: ListenerProcessDeps;
  readonly #link: IpcChannel;
  readonly #clients = new Map<number, ClientRelay>();
  readonly #numbers = new ClientNumbers();
  readonly #listeners = new Map<number, Listener>();
  /** The open sockets of each listener. */
  readonly #sockets: OpenSocketLimiter[] = [];
  readonly #backpressure = new LoginBackpressure();
  /** The requests for credits that the server has yet to grant. */
  readonly #requests: (() => void)[] = [];
  readonly #allowance = new LoginAllowance((grant) => {
    this.#requests.push(grant);
    this.#report({ what: 'credits' });
  });
  #capacity = Number.POSITIVE_INFINITY;
  #accepted = 0;
  #isAllPaused = false;
  /** The client whose output is currently being buffered. */
  #writing: ClientRelay | undefined;

  constructor(deps: ListenerProcessDeps) {
    this.#deps = deps;
    this.#link = new IpcChannel(deps.server, {
      later: (flush) =>
        // after all sockets of this event-loop iteration have been read
        deps.clock.setImmediate(() => {
          flush();
          if (!this.#isAllPaused && this.#link.unreadBytes > ALL_UNREAD_BYTES_MAX) this.#pauseAll();
        }),
      onClose: () => this.#end(),
      receiver: {
        onBytes: (client, bytes) => this.#write(this.#clients.get(client), bytes),
        onValue: (kind, client, value) => this.#clients.get(client)?.onOrder(kind, value),
        onBody: (kind, client, body) => {
          if (kind === FrameKind.control) void this.#execute(JSON.parse(String(body)));
          else this.#clients.get(client)?.onOrder(kind, 0);
        },
        onPause: () => this.#flush(),
      },
    });
    this.#sendHeartbeat();
  }

  /**
   * Buffers a client's bytes, and flushes them when bytes for another client arrive. This takes one write per client,
   * because the server sends each client's output of an event-loop iteration contiguously.
   */
  #write(client: ClientRelay | undefined, bytes: Buffer): void {
    if (client !== this.#writing) this.#flush();
    this.#writing = client;
    client?.write(bytes);
  }

  #flush(): void {
    this.#writing?.flush();
    this.#writing = undefined;
  }

  async #execute(order: Order | Capacity | Grant): Promise<void> {
    if (order.what === 'grant') {
      this.#requests.shift()?.();
      return;
    }
    if (order.what === 'capacity') {
      this.#capacity = order.sockets;
      return;
    }
    const { order: number, listener } = order;
    try {
      if (order.what === 'listen') this.#listeners.set(listener, await this.#listen(order));
      else if (order.what === 'renew') await this.#listeners.get(listener)?.renew?.();
      else if (order.what === 'close') await this.#listeners.get(listener)?.close();
      else if (order.what === 'read') await this.#untilRead();
      else this.#backpressure.report(this, { isCongested: order.what === 'congested' });
      this.#report({ what: 'done', order: number, address: addressOf(this.#listeners.get(listener)) });
    } catch (error) {
      const isTaken = error instanceof MqttError && error.code === 'ADDRESS_IN_USE';
      const code = isTaken ? 'ADDRESS_IN_USE' : 'INVALID_OPTION';
      this.#report({
        what: 'failed',
        order: number,
        code,
        why: errorMessage(error),
        bind: isTaken ? error.bind : undefined,
      });
    }
  }

  async #untilRead(): Promise<void> {
    const { clock } = this.#deps;
    if (this.#isAllPaused) await new Promise<void>((resolve) => this.#link.onceDrained(resolve));
    await nextTurn(clock); // ends before the next poll
    await nextTurn(clock);
  }

  #listen(order: Order & { readonly what: 'listen' }): Promise<Listener> {
    const { listener, options, socketsMax, connectTimeoutMs, packetBytes, ticketKeys } = order;
    const report = (limit: LimitName, who: object | (() => object)) =>
      this.#report({ what: 'limit', listener, limit, who: typeof who === 'function' ? who() : who });
    const capacity = () =>
      this.#sockets.reduce((left, one) => (one === sockets ? left : left - one.size), this.#capacity);
    const sockets: OpenSocketLimiter = new OpenSocketLimiter(
      socketsMax,
      (address, limit) => report(limit, { address }),
      capacity,
    );
    this.#sockets.push(sockets);
    return openListener(options, {
      accept: (transport) => this.#accept(listener, transport),
      clock: this.#deps.clock,
      logger: this.#logger({}),
      refusals: { log: (fields, message) => this.#report({ what: 'refused', listener, fields, message }) },
      onHandshake: (handshake) => this.#report({ what: 'handshake', listener, handshake }),
      onThrottle: (event) => this.#report({ what: 'throttle', listener, event }),
      connectTimeoutMs,
      sockets,
      allowance: this.#allowance,
      backpressure: this.#backpressure,
      limitReporter: { report },
      packetBytes,
      reusePort: true,
      ticketKeys: Buffer.from(ticketKeys, 'base64'),
    });
  }

  #accept(listener: number, transport: ClientTransport): void {
    const number = this.#numbers.next((one) => this.#clients.has(one));
    const { kind, peer } = transport;
    this.#link.sendBody(FrameKind.opened, number, JSON.stringify({ listener, kind, peer } satisfies Opened));
    const onClosed = () => void this.#clients.delete(number);
    const client = new ClientRelay(transport, { link: this.#link, number, onGone: onClosed });
    this.#clients.set(number, client);
    transport.open(client);
    if (this.#isAllPaused) client.hold(true);
    if (++this.#accepted % REPORT_CONNECTIONS === 0) this.#reportUsage();
  }

  /** Pauses all clients until the channel to the server has drained. */
  #pauseAll(): void {
    this.#isAllPaused = true;
    for (const client of this.#clients.values()) client.hold(true);
    this.#link.onceDrained(() => {
      this.#isAllPaused = false;
      for (const client of this.#clients.values()) client.hold(false);
    });
  }

  /** Closes all sockets after the server has disconnected, which lets the process exit. */
  #end(): void {
    for (const listener of this.#listeners.values()) void listener.close();
    for (const sockets of this.#sockets) sockets.close();
  }

  #reportUsage(): void {
    const { cpuSeconds, residentBytes } = this.#deps;
    this.#report({
      what: 'alive',
      cpuSeconds: cpuSeconds(),
      residentBytes: residentBytes?.() ?? 0,
      frames: FRAMES_VERSION,
    });
  }

  #sendHeartbeat(): void {
    this.#reportUsage();
    for (const client of this.#clients.values()) client.reportProgress();
    this.#deps.clock.setTimer(ALIVE_EVERY_MS, () => this.#sendHeartbeat());
  }

  #report(report: Report): void {
    this.#link.sendBody(FrameKind.control, 0, JSON.stringify(report));
  }

  #logger(always: object): Logger {
    const at =
      (level: Level) =>
      (first: object | string, message = ''): void => {
        const [fields, text] = typeof first === 'string' ? [{}, first] : [first, message];
        this.#report({ what: 'log', level, fields: { ...always, ...fields }, message: text });
      };
    const unheard = () => {};
    return {
      trace: unheard,
      debug: unheard,
      info: at('info'),
      warn: at('warn'),
      error: at('error'),
      child: (fields) => this.#logger({ ...always, ...fields }),
    };
  }
}

/** Returns the listener's address as reported to the server. */
const addressOf = (listener: Listener | undefined): ListenerAddress | undefined =>
  listener && { kind: listener.kind, url: listener.url, host: listener.host, port: listener.port };
