// Parses the command line into a benchmark plan.

import { type Command, command, type FlagTypes, type Program, parseCommand } from '@robustmq/admin/program';
import { RuntimeError } from '@robustmq/node-runtime';
import { IDLE_DEFAULTS, type IdlePlan, LOAD_DEFAULTS, type LoadPlan, type Target } from './run-parameters.js';
import { SCENARIOS } from './scenarios.js';

/** The parsed command line. */
export interface Request {
  /** The name of a scenario, or of the command. */
  readonly scenario: string;
  readonly target: Target;
  readonly work:
    | { readonly kind: 'load'; readonly plan: LoadPlan }
    | { readonly kind: 'idle'; readonly plan: IdlePlan };
  readonly brokerPids: readonly number[];
  /** The file for the JSON report, or '-' for standard output. */
  readonly json: string | undefined;
}

interface CliContext {
  readonly version: string;
  /** The default run id, which differs for each run. */
  readonly run: number;
}

/** The default duration of `mqtt sub`. It is so long that the command in practice runs until it is stopped. */
const UNTIL_STOPPED_SECONDS = 30 * 86_400;

/** Returns undefined after printing --help or --version. Throws USAGE. */
export async function parseCommandLine(argv: readonly string[], context: CliContext): Promise<Request | undefined> {
  return (await parseCommand(programOf(context), argv))?.();
}

export function programOf(context: CliContext): Program<Request> {
  return {
    name: 'robust-bench',
    about: 'Measures an MQTT broker: throughput, latency, loss, order.',
    version: context.version,
    groups: { mqtt: 'measure an MQTT broker' },
    commands: [scenarioCommand(context), pubCommand(), subCommand(), connCommand(context)],
    examples: [
      { typed: 'mqtt scenario pair1', does: 'benchmark QoS 1 against a broker on this machine' },
      { typed: 'mqtt conn --connections 10000 --host broker.example.net', does: 'open 10,000 idle connections' },
    ],
  };
}

function scenarioCommand(context: CliContext): Command<Request> {
  const names = Object.keys(SCENARIOS);
  return command({
    typed: 'mqtt scenario <name>',
    about: `run a named scenario: ${names.join(', ')}`,
    args: { name: { type: 'string', choices: names, demandOption: true, describe: 'the scenario to run' } },
    flags: {
      ...CONNECTION_FLAGS,
      ...LOAD_FLAGS,
      ...IDLE_FLAGS,
      rate: { type: 'number', describe: 'messages or connects per second; 0 is unlimited' },
    },
    examples: [
      { typed: 'mqtt scenario pair1 --duration 30', does: 'measure for 30 seconds' },
      { typed: 'mqtt scenario idle --connections 1000', does: 'hold 1,000 idle connections' },
    ],
    epilogue: names.map((name) => `${name.padEnd(10)} ${SCENARIOS[name]?.about}`).join('\n'),
    run: (flags) => scenarioRequest(flags.name, flags, context),
  });
}

function pubCommand(): Command<Request> {
  const preset: LoadPlan = { ...LOAD_DEFAULTS, sides: 'publish', window: 0, publishers: 1, run: 0 };
  return command({
    typed: 'mqtt pub',
    about: 'publish only',
    args: {},
    flags: { ...CONNECTION_FLAGS, ...LOAD_FLAGS },
    examples: [{ typed: 'mqtt pub --qos 1 --rate 1000', does: 'publish while `mqtt sub --qos 1` runs elsewhere' }],
    run: (flags) => loadRequest('pub', preset, flags),
  });
}

function subCommand(): Command<Request> {
  const preset: LoadPlan = {
    ...LOAD_DEFAULTS,
    sides: 'subscribe',
    publishers: 1,
    subscribers: 1,
    warmupMs: 0,
    durationMs: UNTIL_STOPPED_SECONDS * 1000,
    run: 0,
  };
  return command({
    typed: 'mqtt sub',
    about: 'subscribe only, until stopped or for --duration',
    args: {},
    flags: { ...CONNECTION_FLAGS, ...LOAD_FLAGS },
    examples: [{ typed: 'mqtt sub --qos 1 --duration 60', does: 'count the messages that arrive in one minute' }],
    run: (flags) => loadRequest('sub', preset, flags),
  });
}

function connCommand(context: CliContext): Command<Request> {
  return command({
    typed: 'mqtt conn',
    about: 'open connections and hold them',
    args: {},
    flags: { ...CONNECTION_FLAGS, ...IDLE_FLAGS },
    examples: [{ typed: 'mqtt conn --connections 1000 --hold 60', does: 'hold 1,000 connections for one minute' }],
    run: (flags) => idleRequest('conn', { ...IDLE_DEFAULTS, run: context.run }, flags),
  });
}

const CONNECTION_FLAGS = {
  host: { type: 'string', default: '127.0.0.1', describe: 'broker host' },
  port: { type: 'number', default: 1883, describe: 'broker port' },
  transport: { choices: ['tcp', 'ws'], default: 'tcp' },
  path: { type: 'string', default: '/mqtt', describe: 'WebSocket path' },
  protocol: { type: 'string', choices: ['3.1.1', '5'], default: '3.1.1' },
  username: { type: 'string' },
  password: { type: 'string' },
  concurrency: { type: 'number', default: 64, describe: 'maximum concurrent handshakes' },
  'broker-pid': { type: 'string', describe: 'broker process ids, comma-separated, for reporting CPU and memory' },
  prefix: { type: 'string', describe: 'prefix for topics and client ids' },
  run: { type: 'number', describe: 'run id, which distinguishes the messages of this run from others' },
  json: { type: 'string', nargs: 1, describe: 'file for the JSON report; - is standard output' },
} as const;

const LOAD_FLAGS = {
  topology: {
    choices: ['pairwise', 'fanout', 'fanin', 'shared'],
    describe: 'how publishers and subscribers are connected',
  },
  publishers: { type: 'number' },
  subscribers: { type: 'number' },
  qos: { type: 'number', choices: [0, 1, 2] },
  'payload-bytes': { type: 'number' },
  rate: { type: 'number', describe: 'total messages per second; 0 is unlimited' },
  inflight: { type: 'number', describe: 'unacknowledged messages per publisher (QoS 1, 2)' },
  window: { type: 'number', describe: 'undelivered messages per publisher; 0 is unlimited (open loop)' },
  batch: { type: 'number', describe: 'messages per socket write' },
  duration: { type: 'number', describe: 'seconds to measure' },
  warmup: { type: 'number', describe: 'seconds to warm up before measuring' },
  drain: { type: 'number', describe: 'seconds to wait for outstanding messages after the last one arrived' },
  persistent: { type: 'boolean', describe: 'subscribers use persistent sessions' },
  clean: { type: 'boolean', describe: 'subscribers use clean sessions', conflicts: 'persistent' },
} as const;

const IDLE_FLAGS = {
  connections: { type: 'number', describe: `number of connections (default: ${IDLE_DEFAULTS.connections})` },
  rate: { type: 'number', describe: 'connects per second; 0 is unlimited' },
  hold: { type: 'number', describe: 'seconds to hold the connections open' },
  subscribe: { type: 'boolean', describe: 'subscribe each connection to its own topic' },
} as const;

type ConnectionFlags = FlagTypes<typeof CONNECTION_FLAGS>;
type LoadFlags = ConnectionFlags & FlagTypes<typeof LOAD_FLAGS>;
type IdleFlags = ConnectionFlags & Partial<FlagTypes<typeof IDLE_FLAGS>>;

function scenarioRequest(name: string, flags: LoadFlags & IdleFlags, context: CliContext): Request {
  const scenario = SCENARIOS[name];
  if (scenario === undefined) throw new RuntimeError('USAGE', `there is no scenario ${name}`);
  const foreign = Object.keys(flags).find((flag) => flag in FLAG_KINDS && FLAG_KINDS[flag] !== scenario.kind);
  if (foreign !== undefined) throw new RuntimeError('USAGE', `the scenario ${name} has no --${foreign}`);
  return scenario.kind === 'idle'
    ? idleRequest(name, { ...scenario.plan, run: context.run }, flags)
    : loadRequest(name, { ...scenario.plan, run: context.run }, flags);
}

/** Flags that apply to only one kind of scenario. */
const FLAG_KINDS: Readonly<Record<string, 'load' | 'idle'>> = {
  connections: 'idle',
  hold: 'idle',
  subscribe: 'idle',
  topology: 'load',
  publishers: 'load',
  subscribers: 'load',
  qos: 'load',
  'payload-bytes': 'load',
  inflight: 'load',
  window: 'load',
  batch: 'load',
  duration: 'load',
  warmup: 'load',
  drain: 'load',
  persistent: 'load',
  clean: 'load',
};

function loadRequest(scenario: string, preset: LoadPlan, flags: LoadFlags): Request {
  const session = flags.persistent ? 'persistent' : flags.clean ? 'clean' : preset.session;
  const plan: LoadPlan = {
    sides: preset.sides,
    topology: flags.topology ?? preset.topology,
    publishers: flags.publishers ?? preset.publishers,
    subscribers: flags.subscribers ?? preset.subscribers,
    qos: flags.qos ?? preset.qos,
    payloadBytes: flags['payload-bytes'] ?? preset.payloadBytes,
    inflight: flags.inflight ?? preset.inflight,
    window: flags.window ?? preset.window,
    batch: flags.batch ?? preset.batch,
    rate: flags.rate ?? preset.rate,
    durationMs: milliseconds(flags.duration) ?? preset.durationMs,
    warmupMs: milliseconds(flags.warmup) ?? preset.warmupMs,
    drainMs: milliseconds(flags.drain) ?? preset.drainMs,
    session,
    prefix: flags.prefix ?? preset.prefix,
    run: flags.run ?? preset.run,
  };
  return { ...commonOptionsOf(scenario, flags), work: { kind: 'load', plan } };
}

function idleRequest(scenario: string, preset: IdlePlan, flags: IdleFlags): Request {
  const plan: IdlePlan = {
    connections: flags.connections ?? preset.connections,
    rate: flags.rate ?? preset.rate,
    holdMs: milliseconds(flags.hold) ?? preset.holdMs,
    subscribe: flags.subscribe ? 'one topic' : preset.subscribe,
    prefix: flags.prefix ?? preset.prefix,
    run: flags.run ?? preset.run,
  };
  return { ...commonOptionsOf(scenario, flags), work: { kind: 'idle', plan } };
}

function commonOptionsOf(scenario: string, flags: ConnectionFlags): Omit<Request, 'work'> {
  const { host, port, transport, path, username, password, concurrency } = flags;
  if (!Number.isInteger(port) || port < 1 || port > 65_535) {
    throw new RuntimeError('USAGE', `--port must be between 1 and 65535, not ${port}`);
  }
  if (!Number.isInteger(concurrency) || concurrency < 1) {
    throw new RuntimeError('USAGE', `--concurrency must be a positive integer, not ${concurrency}`);
  }
  const version = flags.protocol === '5' ? 5 : 4;
  return {
    scenario,
    target: { host, port, transport, path, version, username, password, concurrency },
    brokerPids: pids(flags['broker-pid'] ?? ''),
    json: flags.json,
  };
}

function pids(list: string): readonly number[] {
  const numbers = list.split(',').filter(Boolean).map(Number);
  if (numbers.every(Number.isInteger)) return numbers;
  throw new RuntimeError('USAGE', `--broker-pid must be a comma-separated list of process ids, not ${list}`);
}

function milliseconds(seconds: number | undefined): number | undefined {
  return seconds === undefined ? undefined : seconds * 1000;
}
