// A machine and its processes: what the operating system does for a program.

import { EventEmitter } from 'node:events';
import type { SimEvent, SimHost } from '@robustmq/meta-raft/testing';
import type { Timer } from '@robustmq/stdx/clock';
import type { Prng } from '@robustmq/stdx/prng';
import { Directory, FileSystem } from './file-system.js';
import type { Runtime } from './runtime.js';

export const LOOKUP_MS = 1;
const WALL_ORIGIN_MS = Date.UTC(2026, 0, 1);
/** The threads of libuv, as the launcher sets them. Files, LevelDB and name lookups share them. */
const POOL_THREADS = 16;
const HUNG_POLL_MS = 100;
/** The output that a process keeps. */
const LINES_MAX = 5_000;

export class Machine {
  readonly runtime: Runtime;
  readonly name: string;
  readonly disk: FileSystem;
  readonly processes = new Set<SimProcess>();
  /** Change it only while the machine is off. */
  address: number;
  wallOffsetMs = 0;
  lookups: { readonly ms: number; readonly fail?: boolean } = { ms: LOOKUP_MS };
  /** As /etc/hosts: the names that have another address on this machine. */
  readonly hosts = new Map<string, number>();
  #nextPort = 40_000;
  #skippedMs = 0;

  constructor(runtime: Runtime, name: string, address: number) {
    this.runtime = runtime;
    this.name = name;
    this.address = address;
    this.disk = new FileSystem(runtime.world, runtime.prng.fork(`disk of ${name}`));
    this.disk.put('/tmp', new Directory());
    this.disk.put('/dev/null', '');
    runtime.names.set(name, address);
    runtime.onEnd.push(() => {
      for (const process of this.processes) process.end('power cut');
    });
  }

  get ip(): string {
    return `10.0.0.${this.address}`;
  }

  get isOn(): boolean {
    return this.runtime.powered.has(this.address);
  }

  wallTime(): number {
    return Math.floor(WALL_ORIGIN_MS + this.runtime.calendarOffsetMs + this.wallOffsetMs + this.runtime.world.nowMs);
  }

  /** The time of its monotonic clock. */
  now(): number {
    return this.runtime.world.nowMs + this.#skippedMs;
  }

  /** Lets time pass at once for this machine. Each timer that becomes due fires once. */
  skip(ms: number): void {
    this.#skippedMs += ms;
    this.wallOffsetMs += ms;
    for (const { timers } of this.processes) for (const timer of [...timers]) timer.reschedule();
  }

  nextPort(): number {
    return this.#nextPort++;
  }

  /** Switches the machine on if it is off. */
  newProcess(): SimProcess {
    const process = new SimProcess(this);
    this.runtime.powered.add(this.address);
    this.runtime.network.started(process.host);
    this.processes.add(process);
    return process;
  }

  cutPower(): void {
    for (const process of this.processes) process.end('power cut');
    this.runtime.powered.delete(this.address);
    this.disk.crash();
  }
}

/** An exit code, or what has ended the process. */
export type Exit = number | NodeJS.Signals | 'power cut';

export class SimProcess {
  readonly machine: Machine;
  readonly pid: number;
  readonly host: SimHost;
  readonly prng: Prng;
  /** The emitter of the program's `process` object. */
  readonly events = new EventEmitter();
  /** Standard output and standard error. */
  readonly lines: string[] = [];
  readonly timers = new Set<{ reschedule(): void }>();
  /** Called when it ends. */
  readonly cleanups = new Set<() => void>();
  readonly exited: Promise<Exit>;
  exit: Exit | undefined;
  onLine: ((line: string) => void) | undefined;
  #onExit: (exit: Exit) => void = () => {};
  #partialLine = '';
  #busyThreads = 0;
  readonly #waitingForThread: (() => void)[] = [];

  constructor(machine: Machine) {
    this.machine = machine;
    this.pid = machine.runtime.nextPid();
    this.host = { id: machine.address, rate: 1, wallOffsetMs: 0, life: this.pid, pausedUntilMs: 0 };
    this.prng = machine.runtime.prng.fork(`process ${this.pid}`);
    this.exited = new Promise((resolve) => {
      this.#onExit = resolve;
    });
  }

  get isRunning(): boolean {
    return this.exit === undefined;
  }

  get isPaused(): boolean {
    return this.host.pausedUntilMs > this.machine.runtime.world.nowMs;
  }

  /** Runs code of this process. */
  enter(act: () => void): void {
    if (!this.isRunning) return;
    this.machine.runtime.switchTo(this);
    try {
      act();
    } catch (error) {
      this.onUncaught(error);
    }
  }

  schedule(delayMs: number, source: SimEvent['source'], act: () => void): Timer {
    const event = { host: this.host, life: this.pid, source, fire: () => this.enter(act) };
    return this.machine.runtime.world.schedule(delayMs, event);
  }

  /** Never resolves if the process ends first. */
  passed(delayMs: number, source: SimEvent['source']): Promise<void> {
    return new Promise((resolve) => this.schedule(delayMs, source, resolve));
  }

  /** Occupies a thread of the pool for a time, or for a sync of the disk. */
  async useThread(duration: number | 'sync'): Promise<void> {
    const { disk } = this.machine;
    if (this.#busyThreads < POOL_THREADS) this.#busyThreads++;
    else await new Promise<void>((resolve) => this.#waitingForThread.push(resolve));
    await this.passed((duration === 'sync' ? disk.syncMs : duration) * (0.5 + this.prng.next()), 'disk');
    while (duration === 'sync' && disk.isHung) await this.passed(HUNG_POLL_MS, 'disk');
    const next = this.#waitingForThread.shift();
    if (next) next();
    else this.#busyThreads--;
  }

  print(text: string): void {
    if (!this.isRunning) return;
    const lines = (this.#partialLine + text).split('\n');
    this.#partialLine = lines.pop() ?? '';
    for (const line of lines) {
      if (this.lines.push(line) > LINES_MAX) this.lines.shift();
      this.onLine?.(line);
    }
  }

  signal(name: NodeJS.Signals): Promise<Exit> {
    if (name === 'SIGKILL') this.end(name);
    else this.schedule(0, 'wire', () => this.events.emit(name, name) || this.end(name));
    return this.exited;
  }

  /** As between SIGSTOP and SIGCONT. */
  pause(forMs: number): void {
    this.host.pausedUntilMs = Math.max(this.host.pausedUntilMs, this.machine.runtime.world.nowMs + forMs);
  }

  onUncaught(error: unknown): void {
    if (!this.isRunning || this.events.emit('uncaughtException', error)) return;
    this.print(`${error instanceof Error ? (error.stack ?? error.message) : String(error)}\n`);
    this.end(1);
  }

  /** The program's code runs on to the end of the current event, but has no effect. */
  end(exit: Exit): void {
    if (!this.isRunning) return;
    const { network, world } = this.machine.runtime;
    if (this.#partialLine !== '') this.print('\n');
    this.exit = exit;
    network.ended(this.host, exit === 'power cut' ? 'power' : 'process');
    this.host.life = 0;
    this.machine.processes.delete(this);
    this.events.removeAllListeners();
    for (const cleanup of this.cleanups) cleanup();
    world.schedule(0, { source: 'script', fire: () => this.#onExit(exit) });
  }
}
