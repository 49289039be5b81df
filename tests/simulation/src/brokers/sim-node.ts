// A simulated machine that runs a broker, across all restarts of its process.

import type { SimHost, SimWorld } from '@robustmq/meta-raft/testing';
import type { ClientTransport } from '@robustmq/mqtt-broker';
import { simulateListenerProcess } from '@robustmq/mqtt-broker/testing';
import { AssertionFailure } from '@robustmq/stdx/assert';
import type { Logger, LogMethod } from '@robustmq/stdx/logger';
import type { Prng } from '@robustmq/stdx/prng';
import { type BrokerProgram, MQTT_PORT } from './broker-program.js';
import type { SharedMeta } from './far-meta.js';
import type { SharedStorage } from './far-storage.js';
import type { SimNetwork } from './sim-network.js';

export interface SimNodeDeps {
  readonly world: SimWorld;
  readonly network: SimNetwork;
  readonly storage: SharedStorage;
  readonly meta: SharedMeta;
  readonly prng: Prng;
  readonly program: BrokerProgram;
  /** The process that owns the client sockets. */
  readonly sockets: 'broker' | 'listener processes';
  readonly violated: (error: unknown) => void;
  readonly say: (who: string, text: string) => void;
  readonly find: (process: string) => SimNode | undefined;
  readonly onEnded?: (how: 'process' | 'power') => void;
}

/** The delay before a process that has exited is restarted. */
export const RESTART_MS = 500;
/** Frames of a listener process arrive in chunks up to this length, so most are fragmented. */
const FRAME_PIECE_BYTES_MAX = 64;

export const newHost = (id: number, rate = 1): SimHost => ({ id, rate, wallOffsetMs: 0, life: 0, pausedUntilMs: 0 });

export class SimNode {
  readonly host: SimHost;
  readonly #deps: SimNodeDeps;
  #state: 'down' | 'runs' = 'down';
  #stop = new AbortController();
  restarts = 0;

  constructor(host: SimHost, deps: SimNodeDeps) {
    this.host = host;
    this.#deps = deps;
  }

  get process(): string {
    return `${this.host.id}/${this.host.life}`;
  }

  get isRunning(): boolean {
    return this.#state === 'runs';
  }

  start(): void {
    if (this.isRunning) return;
    const { world, network, storage, meta, prng, program, sockets, say } = this.#deps;
    const { host, process } = this;
    const clock = world.clock(host);
    const { life } = host;
    this.#state = 'runs';
    this.#stop = new AbortController();
    network.started(host);
    say(process, 'starts');
    const over = (why: unknown) => {
      if (host.life !== life) return;
      if (why instanceof AssertionFailure) this.#deps.violated(why);
      say(process, `ends: ${String(why)}`);
      this.end('process', RESTART_MS);
    };
    const cuts = prng.fork(`link ${process}`);
    const later = (deliver: () => void) => clock.setImmediate(deliver);
    const held = (client: ClientTransport) =>
      simulateListenerProcess(client, { later, pieceBytes: () => cuts.between(1, FRAME_PIECE_BYTES_MAX) });
    program({
      node: host.id,
      process,
      clock,
      prng: prng.fork(process),
      logger: this.#logger(process),
      storage: storage.connect(host),
      meta: meta.connect(host),
      listen: (port, accept) => {
        const isHeld = sockets === 'listener processes' && port === MQTT_PORT;
        network.listen(host, port, isHeld ? (transport) => accept(held(transport)) : accept);
      },
      dial: (route) => network.dial({ ...route, from: host }),
      ask: (other) => this.#ask(other),
      stop: this.#stop.signal,
    }).then(() => over(this.#stop.signal.aborted ? 'it was stopped' : 'it was replaced'), over);
  }

  /** Shuts the process down gracefully, and restarts it. */
  stop(): void {
    this.#stop.abort();
  }

  /** Kills the process or cuts the power, and restarts after `downMs`. */
  end(how: 'process' | 'power', downMs: number): void {
    const { world, network } = this.#deps;
    if (this.isRunning) {
      network.ended(this.host, how);
      this.#deps.say(this.process, how === 'power' ? 'loses its power' : 'is killed');
    }
    this.#state = 'down';
    this.host.life++;
    this.host.pausedUntilMs = 0;
    this.restarts++;
    this.#deps.onEnded?.(how);
    const { life } = this.host;
    const fire = () => {
      if (this.host.life === life) this.start();
    };
    world.schedule(downMs, { source: 'script', fire });
  }

  /**
   * Probes a broker that has lost its claim, as `roles` does. A refused connection means that the process has exited.
   */
  async #ask(process: string): Promise<'answers' | 'silent' | 'gone'> {
    const { world, network, find } = this.#deps;
    const { host } = this;
    const asking = { host, source: 'wire' } as const;
    const other = Number.parseInt(process, 10);
    const silent = async () => {
      await world.passed(1_000, asking);
      return 'silent' as const;
    };
    await world.passed(network.delayMs() * 2, asking);
    if (network.isCut(host.id, other) || network.isCut(other, host.id)) return await silent();
    const found = find(process);
    if (!found?.isRunning) return 'gone';
    return found.host.pausedUntilMs > world.nowMs ? await silent() : 'answers';
  }

  #logger(process: string): Logger & { level: string } {
    const write =
      (level: string): LogMethod =>
      (...line: readonly unknown[]) => {
        const [fields] = line;
        const failures = typeof fields === 'object' && fields !== null ? Object.values(fields) : [];
        if (logger.level === 'silent') return;
        const failure = failures.find((value) => value instanceof AssertionFailure);
        if (failure) this.#deps.violated(failure);
        const facts =
          line.length > 1
            ? ` ${JSON.stringify(fields, (_, value) => (value instanceof Error ? value.message : value))}`
            : '';
        this.#deps.say(process, `${level}: ${String(line.at(-1))}${facts}`);
      };
    const logger = {
      level: 'info',
      trace: () => {},
      debug: () => {},
      info: write('info'),
      warn: write('warn'),
      error: write('error'),
      child: () => logger,
    };
    return logger;
  }
}
