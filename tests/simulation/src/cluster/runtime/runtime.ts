// The machines of a run, the network and the names between them, and the event loop that they share.

import { setImmediate } from 'node:timers/promises';
import { SimWorld } from '@robustmq/meta-raft/testing';
import type { Prng } from '@robustmq/stdx/prng';
import { type Cut, SimNetwork } from '../../brokers/sim-network.js';
import { CLIENTS } from '../../brokers/sim-socket.js';

/** A process, as far as the runtime needs to know it. */
export interface ErrorHandler {
  onUncaught(error: unknown): void;
}

export interface RuntimeDeps {
  readonly prng: Prng;
  /** Called with an error of the simulation itself, such as a call to a function of Node that it lacks. */
  readonly onError: (error: unknown) => void;
}

/** About four times as many as the longest healthy run has. */
const EVENTS_MAX = 2_000_000;
const STEP_MS = 100;

export class Runtime {
  readonly world = new SimWorld();
  readonly network: SimNetwork;
  readonly prng: Prng;
  readonly onError: RuntimeDeps['onError'];
  /** The DNS records. An address is the last part of 10.0.0.x. */
  readonly names = new Map<string, number>();
  /** The addresses of the machines that have power. */
  readonly powered = new Set<number>([CLIENTS]);
  readonly cuts = new Set<Cut>();
  /** The addresses whose firewall rejects the connections of other nodes. */
  readonly rejecting = new Set<number>();
  /** Called after the last event. */
  readonly onEnd: (() => void)[] = [];
  /** What a right wall clock reads beyond the simulation time. */
  calendarOffsetMs = 0;
  #running: { readonly process: ErrorHandler; readonly event: number } | undefined;
  #pids = 100;

  constructor({ prng, onError }: RuntimeDeps) {
    this.prng = prng;
    this.onError = onError;
    this.network = new SimNetwork(this.world, prng.fork('network'));
    this.network.cut((from, to, route) => {
      if (!this.powered.has(from) || !this.powered.has(to)) return true;
      if (from !== to) for (const cut of this.cuts) if (cut(from, to, route)) return true;
      return false;
    });
  }

  nextPid(): number {
    return this.#pids++;
  }

  /** Uncaught errors belong to this process until the next event. */
  switchTo(process: ErrorHandler): void {
    this.#running = { process, event: this.world.events };
  }

  /** Runs events until `isOver`. Never run two at once in a process. */
  async run(isOver: () => boolean): Promise<void> {
    const { world } = this;
    const onUncaught = (error: unknown) =>
      this.#running?.event === world.events ? this.#running.process.onUncaught(error) : this.onError(error);
    const [{ random }, prng] = [Math, this.prng.fork('Math.random')];
    Math.random = () => prng.next();
    process.on('uncaughtException', onUncaught).on('unhandledRejection', onUncaught);
    while (!isOver() && world.events < EVENTS_MAX) await world.runUntil(world.nowMs + STEP_MS).catch(this.onError);
    if (!isOver()) this.onError(`a busy loop: the run has not ended after ${EVENTS_MAX} events`);
    for (const end of this.onEnd) end();
    await setImmediate();
    process.off('uncaughtException', onUncaught).off('unhandledRejection', onUncaught);
    Math.random = random;
  }
}

/** Returns an error as Node reports those of the operating system. */
export function systemError(code: string, syscall: string, subject = ''): NodeJS.ErrnoException {
  return Object.assign(new Error(`${code}: ${syscall} ${subject}`.trimEnd()), { code, syscall, errno: -1 });
}
