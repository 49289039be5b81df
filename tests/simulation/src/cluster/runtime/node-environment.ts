// The globals and the built-in modules that one process sees. A function of Node that has an effect is either
// simulated, or ends the run when it is called.

import crypto from 'node:crypto';
import { createRequire, isBuiltin } from 'node:module';
import os from 'node:os';
import { createHistogram } from 'node:perf_hooks';
import { Readable, Writable } from 'node:stream';
import { LinkedAbortController } from '@robustmq/stdx/internal/linked-abort';
import { randomFunctions } from '../../random-functions.js';
import { fsModule, USER_ID } from './fs-module.js';
import { http2Module } from './http2-module.js';
import { levelAddon } from './level-addon.js';
import type { SimProcess } from './machine.js';
import { networkModules } from './network-modules.js';
import { systemError } from './runtime.js';
import { type TimersModule, timersModule } from './timers-module.js';

export interface Invocation {
  readonly args: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  readonly stdin?: string;
  /** Additional properties of `globalThis`. */
  readonly globals?: object;
}

export interface NodeEnvironment {
  readonly globals: Readonly<Record<string, unknown>>;
  readonly require: (id: string) => unknown;
}

export const PROGRAM_PATH = '/opt/robustmq/robust-server.mjs';
/** Modules without effects. The server uses only the synchronous functions of zlib. */
const PURE = /^(assert|async_hooks|buffer|events|path|querystring|stream|string_decoder|url|util|zlib)(\/|$)/;
const MiB = 2 ** 20;
const MEMORY = { rss: 128 * MiB, heapTotal: 64 * MiB, heapUsed: 32 * MiB, external: 0, arrayBuffers: 0 };
const HASH_MS = 50;

/** Verifies tokens with HS256. Node's own Web Crypto uses real threads. */
const HMAC_ONLY = {
  importKey: async (_format: string, secret: Uint8Array) => ({
    ...{ secret, type: 'secret', usages: ['verify'], [Symbol.toStringTag]: 'CryptoKey' },
    algorithm: { name: 'HMAC', hash: { name: 'SHA-256' } },
  }),
  verify: async (_algorithm: object, key: { readonly secret: Uint8Array }, signature: Uint8Array, data: Uint8Array) =>
    crypto.createHmac('sha256', key.secret).update(data).digest().equals(signature),
};

const realRequire = createRequire(import.meta.url);
const nothing = () => {};

export function nodeEnvironment(owner: SimProcess, invocation: Invocation): NodeEnvironment {
  const { machine } = owner;
  const startMs = machine.now();
  const now = () => machine.now() - startMs;
  const [timers, network, fs] = [timersModule(owner), networkModules(owner), fsModule(owner)];
  const [process, random] = [processObject(owner, invocation, now), randomFunctions(owner.prng)];
  const performance = {
    now,
    timeOrigin: machine.wallTime(),
    nodeTiming: Object.defineProperty({}, 'idleTime', { get: now }),
    eventLoopUtilization: () => ({ idle: now(), active: 0, utilization: 0 }),
  };
  const channel = { subscribe: nothing, unsubscribe: nothing, publish: nothing, hasSubscribers: false };
  const simulated: Readonly<Record<string, object>> = {
    ...{ ...network, fs, timers, 'fs/promises': fs.promises, 'dns/promises': network.dns.promises },
    http2: http2Module(network.net),
    'timers/promises': { setTimeout: (ms: number) => new Promise((resolve) => timers.setTimeout(resolve, ms)) },
    crypto: { ...crypto, ...random, ...passwordHashes(owner) },
    os: osModule(owner),
    perf_hooks: {
      ...{ performance, createHistogram, constants: {} },
      PerformanceObserver: inert('observe', 'disconnect'),
      monitorEventLoopDelay: () => Object.assign(createHistogram(), { enable: nothing, disable: nothing }),
    },
    v8: {
      setFlagsFromString: nothing,
      getHeapSpaceStatistics: () => [],
      getHeapStatistics: () => ({ heap_size_limit: 2048 * MiB, used_heap_size: MEMORY.heapUsed, external_memory: 0 }),
    },
    vm: { runInNewContext: () => nothing }, // obtains gc()
    worker_threads: {
      isMainThread: true,
      markAsUntransferable: nothing,
      MessageChannel: class {
        readonly port1 = new (inert('on', 'close', 'postMessage'))();
      },
    },
    module: { createRequire: () => require, flushCompileCache() {} },
    diagnostics_channel: { channel: () => channel, tracingChannel: () => channel },
    cluster: { isPrimary: true },
    tty: { isatty: () => false },
  };
  const loaded = new Map<string, unknown>([['process', process]]);
  const require = (id: string): unknown => {
    const name = id.replace(/^node:/, '');
    if (!isBuiltin(id)) throw Object.assign(new Error(`Cannot find module '${id}'`), { code: 'MODULE_NOT_FOUND' });
    if (PURE.test(name)) return realRequire(id);
    if (!loaded.has(name)) loaded.set(name, { ...stubsOf(owner, name), ...simulated[name] });
    return loaded.get(name);
  };
  const log = (...parts: unknown[]) => owner.print(`${parts.join(' ')}\n`);
  const globals = {
    ...{ ...timers, ...timeClasses(owner, timers), process, performance, crypto: { ...random, subtle: HMAC_ONLY } },
    ...{ console: { log, warn: log, error: log }, fetch: unsupported(owner, 'fetch') },
  };
  const scope = Object.create(globalThis, Object.getOwnPropertyDescriptors({ ...globals, ...invocation.globals }));
  return { globals: { ...globals, globalThis: scope, global: scope }, require };
}

/** Returns a class whose methods do nothing. */
function inert(...methods: string[]): new () => object {
  class Inert {}
  for (const name of methods) Reflect.set(Inert.prototype, name, nothing);
  return Inert;
}

/** The program may catch the error, so it is also reported. */
function unsupported({ machine }: SimProcess, name: string): () => never {
  // biome-ignore lint/complexity/useArrowFunction: it may be used as a class
  return function () {
    const error = new Error(`the simulation lacks ${name}: add it in src/cluster/runtime`);
    machine.runtime.onError(error);
    throw error;
  };
}

function stubsOf(owner: SimProcess, name: string): object {
  const members = Object.entries(Object.getOwnPropertyDescriptors(realRequire(`node:${name}`)));
  return Object.fromEntries(
    members.flatMap(([key, { value }]) =>
      typeof value === 'function' ? [[key, unsupported(owner, `${name}.${key}`)]] : [],
    ),
  );
}

function processObject(owner: SimProcess, { args, env, stdin }: Invocation, now: () => number): object {
  const { machine } = owner;
  const microseconds = () => Math.round(machine.now() * 1e3);
  const hrtime = ([seconds, nanos] = [0, 0]) => [
    Math.floor(microseconds() / 1e6) - seconds,
    (microseconds() % 1e6) * 1e3 - nanos,
  ];
  const output = () => new Writable({ write: (bytes, _, done) => done(void owner.print(String(bytes))) });
  const { versions, release, nextTick } = process;
  return Object.assign(owner.events, {
    ...{ platform: 'linux', arch: 'x64', version: 'v20.19.0', versions, release, nextTick, pid: owner.pid, ppid: 1 },
    ...{ env: { ...env }, argv: ['/bin/node', PROGRAM_PATH, ...args], execArgv: [], execPath: '/bin/node' },
    ...{ stdout: output(), stderr: output(), stdin: Readable.from(stdin ? [Buffer.from(stdin)] : []) },
    ...{ cwd: () => '/', getuid: () => USER_ID, getgid: () => USER_ID, uptime: () => now() / 1000 },
    hrtime: Object.assign(hrtime, { bigint: () => BigInt(microseconds()) * 1_000n }),
    memoryUsage: Object.assign(() => MEMORY, { rss: () => MEMORY.rss }),
    ...{ cpuUsage: () => ({ user: 0, system: 0 }), resourceUsage: () => ({ maxRSS: 0 }) },
    ...{ getActiveResourcesInfo: () => [], emitWarning: nothing },
    dlopen: (module: object) => Object.assign(module, { exports: levelAddon(owner) }),
    exit: (code = 0) => owner.end(code),
    kill(pid: number, signal: NodeJS.Signals | 0 = 'SIGTERM'): boolean {
      const target = [...machine.processes].find((other) => other.pid === pid);
      if (target === undefined) throw systemError('ESRCH', 'kill');
      if (signal !== 0 && owner.isRunning) void target.signal(signal);
      return true;
    },
  });
}

function osModule({ machine }: SimProcess): object {
  const address = (ip: string, internal: boolean) => [{ address: ip, family: 'IPv4', internal, cidr: `${ip}/8` }];
  return {
    ...{ EOL: '\n', devNull: '/dev/null', constants: os.constants, homedir: () => '/', tmpdir: () => '/tmp' },
    ...{ totalmem: () => 4096 * MiB, availableParallelism: () => 1, userInfo: () => ({ username: 'robustmq' }) },
    hostname: () => machine.name,
    uptime: () => machine.now() / 1000,
    networkInterfaces: () => ({ lo: address('127.0.0.1', true), eth0: address(machine.ip, false) }),
  };
}

function timeClasses({ machine }: SimProcess, timers: TimersModule): object {
  const wallTime = () => machine.wallTime();
  const timeout = (ms: number) => {
    const controller = new AbortController();
    timers.setTimeout(() => controller.abort(new DOMException('The operation timed out', 'TimeoutError')), ms);
    return controller.signal;
  };
  // Node keeps the results of its own any() in a global set, and with them the whole run. It adds no listener for each
  // call, so neither may this one: the program would get a warning about a leak that it does not have.
  const any = (signals: readonly AbortSignal[]) => new LinkedAbortController(...signals).signal;
  const statics: Readonly<Record<PropertyKey, unknown>> = { timeout, any };
  return {
    Date: class extends Date {
      static override now = wallTime;
      static override [Symbol.hasInstance] = (value: unknown) => value instanceof Date;
      constructor(...args: [number] | []) {
        super(...(args.length === 0 ? ([wallTime()] as const) : args));
      }
    },
    AbortSignal: new Proxy(AbortSignal, {
      get: (real, name) => (Object.hasOwn(statics, name) ? statics[name] : Reflect.get(real, name)),
    }),
  };
}

/** The hashes are real, and each is computed once per run. */
const hashes = new WeakMap<object, Map<string, Buffer>>();

function passwordHashes(owner: SimProcess): object {
  const known = hashes.get(owner.machine.runtime) ?? new Map<string, Buffer>();
  hashes.set(owner.machine.runtime, known);
  const inPool =
    (hash: (...args: never[]) => Buffer) =>
    (...args: unknown[]) => {
      const done = args.pop() as (error: null, key: Buffer) => void; // the last argument is the callback
      const input = JSON.stringify(args);
      const key = known.get(input) ?? hash(...(args as never[]));
      known.set(input, key);
      void owner.useThread(HASH_MS).then(() => done(null, Buffer.from(key)));
    };
  return { scrypt: inPool(crypto.scryptSync), pbkdf2: inPool(crypto.pbkdf2Sync) };
}
