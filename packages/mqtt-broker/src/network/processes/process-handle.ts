// The server's handle to one listener process.

import type { Duplex } from 'node:stream';
import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import { waitAtMost } from '@robustmq/stdx/pause';
import { MqttError } from '../../protocol/errors.js';
import type { ThrottleEvent } from '../transport/accept-throttle.js';
import type { OpenListenerDeps } from '../transport/listener-interface.js';
import type { ResolvedListener } from '../transport/listener-options.js';
import {
  ALIVE_EVERY_MS,
  type Capacity,
  FRAMES_VERSION,
  type Grant,
  type ListenerAddress,
  type Opened,
  type Order,
  type Report,
} from './control-messages.js';
import { IpcChannel } from './ipc-channel.js';
import { FrameKind } from './ipc-frames.js';
import { type CountedChannel, IpcTransport } from './ipc-transport.js';

/** A process is killed after this many missed heartbeats. One is due every ALIVE_EVERY_MS. */
const MISSED_REPORTS_MAX = 5;
/** How long a process may take to exit before it is killed. */
const END_MS_MAX = 2000;

/** A spawned process and its IPC stream. */
export interface StartedProcess {
  readonly stream: Duplex;
  readonly pid: number | undefined;
  /** Resolves with the exit reason, such as `killed by SIGKILL`. Never rejects. */
  readonly ended: Promise<string>;
  kill(): void;
}

/** A listener that all processes share. */
export interface SharedListener {
  readonly number: number;
  readonly options: ResolvedListener;
  readonly deps: OpenListenerDeps & { readonly ticketKeys: Buffer };
}

export interface ProcessHandleDeps {
  readonly start: () => StartedProcess;
  readonly clock: Clock;
  /** The logger for messages from the process itself. */
  readonly reports: Logger;
  /** Maximum number of open sockets in the process. */
  readonly socketsMax: number;
  /** Returns how many more connections one process may accept. Default: all. */
  readonly spareConnections?: (() => number) | undefined;
}

type Without<Name extends string, From> = From extends unknown ? Omit<From, Name> : never;
export type OrderOf<What extends Order['what']> = Without<'order', Extract<Order, { readonly what: What }>>;

interface Waiting {
  readonly resolve: (address: ListenerAddress | undefined) => void;
  readonly reject: (error: unknown) => void;
}

export class ProcessHandle {
  readonly #deps: ProcessHandleDeps;
  readonly #process: StartedProcess;
  readonly #counted: CountedChannel;
  readonly #clients = new Map<number, IpcTransport>();
  readonly #listeners = new Map<number, SharedListener>();
  /** The listeners that the process is throttling, which its exit ends. */
  readonly #throttled = new Set<number>();
  /** Commands that await a response. */
  readonly #waiting = new Map<number, Waiting>();
  /** The callers of onceRead() that share the next command. */
  readonly #awaitingRead: (() => void)[] = [];
  /** Resolves with the exit reason after the process has exited and its connections are closed. */
  readonly ended: Promise<string>;
  /** The number of clients that were connected when the process exited. */
  lostClients = 0;
  cpuSeconds = 0;
  residentBytes = 0;
  #hasEnded = false;
  #lastOrder = 0;
  #missedReports = 0;
  /** The reason, if this server killed the process. */
  #killedBecause: string | undefined;

  constructor(deps: ProcessHandleDeps) {
    this.#deps = deps;
    this.#process = deps.start();
    const link = new IpcChannel(this.#process.stream, {
      later: queueMicrotask, // the broker writes to all clients in one call per iteration
      onClose: () => this.#end(),
      receiver: {
        onBytes: (client, bytes) => this.#clients.get(client)?.onBytes(bytes),
        onValue: (kind, client, value) => this.#clients.get(client)?.onValue(kind, value),
        onBody: (kind, client, body) => this.#onBody(kind, client, String(body)),
        onPause: () => {
          this.#missedReports = 0; // its heartbeat may be behind much other input
        },
      },
    });
    this.#counted = { link, inFlight: 0, onceRead: (done) => this.#onceRead(done) };
    this.ended = this.#process.ended.then((how) => {
      this.#end();
      return this.#killedBecause ?? how;
    });
    this.#watch();
  }

  get pid(): number | undefined {
    return this.#process.pid;
  }

  get clients(): number {
    return this.#clients.size;
  }

  /**
   * Opens a listener in the process. Errors: ADDRESS_IN_USE, INVALID_OPTION; CONNECTION_CLOSED if the process has
   * exited.
   */
  async listen(listener: SharedListener): Promise<ListenerAddress> {
    const { number, options, deps } = listener;
    const { connectTimeoutMs, packetBytes, sockets, ticketKeys } = deps;
    this.#listeners.set(number, listener);
    const socketsMax = Math.min(sockets.socketsMax, this.#deps.socketsMax);
    const address = await this.order({
      what: 'listen',
      listener: number,
      options,
      connectTimeoutMs,
      packetBytes,
      socketsMax,
      ticketKeys: ticketKeys.toString('base64'),
    });
    if (address !== undefined) return address;
    throw new MqttError('CONNECTION_CLOSED', `a listener process has exited: ${await this.ended}`);
  }

  /** Sends a command. Resolves when the process has executed it or has exited. */
  order(order: OrderOf<Order['what']>): Promise<ListenerAddress | undefined> {
    if (this.#hasEnded) return Promise.resolve(undefined);
    return new Promise((resolve, reject) => {
      const number = ++this.#lastOrder;
      this.#waiting.set(number, { resolve, reject });
      this.#send({ ...order, order: number });
    });
  }

  #send(message: Order | Capacity | Grant): void {
    this.#counted.link.sendBody(FrameKind.control, 0, JSON.stringify(message));
  }

  #onceRead(done: () => void): void {
    if (this.#awaitingRead.push(done) > 1) return;
    queueMicrotask(async () => {
      const waiting = this.#awaitingRead.splice(0);
      // The process refuses only what concerns a port or its files, so this order never rejects.
      await this.order({ what: 'read', listener: 0 });
      for (const one of waiting) one();
    });
  }

  /** All listeners belong to one broker. */
  #onCreditsRequested(): void {
    const [listener] = this.#listeners.values();
    const grant = (): void => this.#send({ what: 'grant' });
    if (listener?.deps.requestCredits === undefined) grant();
    else listener.deps.requestCredits(grant);
  }

  /** Closes the channel so that the process exits, and kills the process after a timeout. */
  close(): void {
    this.#counted.link.end();
    void waitAtMost(this.#deps.clock, END_MS_MAX, this.ended).then((outcome) => {
      if (outcome === 'late') this.#process.kill();
    });
  }

  kill(because: string): void {
    if (this.#hasEnded) return;
    this.#killedBecause = because;
    this.#process.kill();
  }

  /** Checks heartbeats. Counts timer ticks instead of elapsed time, because a stalled server cannot read heartbeats. */
  #watch(): void {
    this.#deps.clock.setTimer(ALIVE_EVERY_MS, () => {
      if (this.#hasEnded) return;
      this.#missedReports++;
      if (this.#missedReports <= MISSED_REPORTS_MAX) this.#watch();
      else this.kill(`it did not respond for ${(MISSED_REPORTS_MAX * ALIVE_EVERY_MS) / 1000} s, and was killed`);
    });
  }

  #onBody(kind: FrameKind, client: number, text: string): void {
    if (kind === FrameKind.ended) this.#clients.get(client)?.onEnd(text === '' ? undefined : text);
    else if (kind === FrameKind.closed) {
      const transport = this.#clients.get(client);
      this.#clients.delete(client);
      transport?.onClose(text);
    } else if (kind === FrameKind.opened) this.#onOpened(client, JSON.parse(text));
    else this.#onReport(JSON.parse(text));
  }

  #onOpened(client: number, { listener, ...who }: Opened): void {
    const transport = new IpcTransport(this.#counted, client, who);
    this.#clients.set(client, transport);
    this.#listeners.get(listener)?.deps.accept(transport);
  }

  #sendCapacity(): void {
    const spare = this.#deps.spareConnections?.();
    if (spare !== undefined) this.#send({ what: 'capacity', sockets: this.clients + spare });
  }

  #onReport(report: Report): void {
    switch (report.what) {
      case 'alive':
        this.cpuSeconds = report.cpuSeconds;
        this.residentBytes = report.residentBytes ?? 0;
        if (report.frames !== FRAMES_VERSION) this.kill('the executable was replaced on disk: restart the server');
        else this.#sendCapacity();
        return;
      case 'done':
        this.#settle(report.order)?.resolve(report.address);
        return;
      case 'failed':
        this.#settle(report.order)?.reject(
          Object.assign(new MqttError(report.code, report.why), { bind: report.bind }),
        );
        return;
      case 'credits':
        this.#onCreditsRequested();
        return;
      case 'log':
        this.#deps.reports[report.level](report.fields, report.message);
        return;
      case 'refused':
        this.#listeners.get(report.listener)?.deps.refusals.log(report.fields, report.message);
        return;
      case 'handshake':
        this.#listeners.get(report.listener)?.deps.lockout?.record(report.handshake);
        return;
      case 'throttle':
        this.#onThrottle(report.listener, report.event);
        return;
      case 'limit':
        this.#listeners.get(report.listener)?.deps.limitReporter.report(report.limit, report.who);
    }
  }

  #onThrottle(listener: number, event: ThrottleEvent): void {
    if (event === 'began') this.#throttled.add(listener);
    else this.#throttled.delete(listener);
    this.#listeners.get(listener)?.deps.onThrottle?.(event);
  }

  #settle(order: number): Waiting | undefined {
    const waiting = this.#waiting.get(order);
    this.#waiting.delete(order);
    return waiting;
  }

  /** Closes all client connections after the channel has closed or the process has exited. */
  #end(): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.#counted.link.destroy();
    for (const listener of this.#throttled) this.#onThrottle(listener, 'ended');
    const clients = [...this.#clients.values()];
    this.lostClients = clients.length;
    this.#clients.clear();
    for (const transport of clients) transport.onClose('the listener process of this connection has exited', 'broker');
    for (const { resolve } of this.#waiting.values()) resolve(undefined);
    this.#waiting.clear();
  }
}
