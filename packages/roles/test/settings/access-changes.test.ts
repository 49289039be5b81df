// Reloads a running broker with a sequence of random files, and compares what its clients may then do with what they
// may do after a start with the file. `FIRST_SEED=1000 SEEDS=2000` runs other seeds.

import { rmSync } from 'node:fs';
import { isDeepStrictEqual } from 'node:util';
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import {
  DUMMY_HASH,
  DUMMY_VERIFIER,
  installPlugins,
  type RunningBroker,
  type StartBrokerDeps,
  startBroker,
} from '@robustmq/mqtt-broker/internal';
import { memoryLink, TestClient } from '@robustmq/mqtt-broker/testing';
import { type Config, Health, type LoadedConfig, loadConfig, publicName } from '@robustmq/node-runtime';
import { allSettings } from '@robustmq/node-runtime/internal';
import { GiB } from '@robustmq/stdx/byte-size';
import { systemClock as clock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { createPrng } from '@robustmq/stdx/prng';
import { MemoryShardStorage } from '@robustmq/storage-adapter';
import { mockHttp } from '../../../mqtt-broker/test/support/mock-http.js';
import { interimSettings } from '../../src/reload/interim-settings.js';
import { Reloader } from '../../src/reload/reloader.js';
import { accessOptions } from '../../src/settings/options/access-options.js';
import { brokerOptions } from '../../src/settings/options/broker-options.js';
import {
  CLIENTS,
  type Client,
  completed,
  directory,
  edit,
  type File,
  handshake,
  isDrawn,
  PLUGINS,
  respond,
  SUBSCRIPTIONS,
  TOPICS,
} from '../support/access-files.js';

/** Publishes come first, so that the client receives none of them. */
const REQUESTS = [
  ...TOPICS.map((topic) => `publish to ${topic}`),
  ...SUBSCRIPTIONS.map((filter) => `subscribe to ${filter}`),
];

/** What a broker tells one client. A client that is not admitted may do nothing. */
interface Answers {
  readonly username?: string | undefined;
  readonly allowed: readonly string[];
  readonly isClosed: boolean;
}

type OpenListener = NonNullable<StartBrokerDeps['openListener']>;

/** The real broker, with the options of a server, and connections in memory. */
async function start(loaded: LoadedConfig) {
  const listeners = new Map<string | undefined, Parameters<OpenListener>>();
  const meta = createMemoryMeta({ clock });
  const broker = await startBroker(
    { ...brokerOptions({ app: { name: 'test', version: '1' }, loaded, config: loaded.config }), sysIntervalMs: 0 },
    {
      clock,
      meta,
      storage: new MemoryShardStorage({ clock }),
      memoryLimitBytes: 4 * GiB,
      openListener: async (options, deps) => {
        listeners.set(options.name, [options, deps]);
        return { kind: options.kind, url: '', host: '', port: 0, close: async () => {} };
      },
      beforeListening: async (started: RunningBroker) => {
        const installers = loaded.config.mqtt.plugins.map((path) => async () => PLUGINS[path]?.(started.aedes));
        if (installers.length > 0) await installPlugins(started.aedes, installers);
      },
    },
  );
  let connections = 0;
  const connect = async (who: Client) => {
    const [options, deps] = listeners.get(who.listener) ?? [];
    const peer = options && handshake(options, who);
    if (peer === undefined) return undefined;
    const link = memoryLink({ later: queueMicrotask, peer });
    deps?.accept(link.transport);
    const client = new TestClient(link, 5);
    const clientId = `client-${connections++}`;
    const connack = await client
      .connect({ clientId, username: who.username, password: who.password } as never)
      .catch(() => undefined);
    if (connack?.reasonCode !== 0) return void link.cut();
    const send = async (request: string): Promise<number | undefined> => {
      const [action, , topicName = ''] = request.split(' ');
      if (action === 'subscribe') return (await client.subscribe(topicName)).reasonCodes[0];
      client.publish({ topicName, qos: 1 });
      return (await client.receive('puback')).reasonCode;
    };
    const close = async (): Promise<void> => {
      link.cut();
      await client.closed;
    };
    return { username: broker.admin.identityOf(clientId)?.username, send, close };
  };
  const ask = async (who: Client, earlier?: Awaited<ReturnType<typeof connect>>): Promise<Answers> => {
    const connection = earlier ?? (await connect(who));
    const answers = { username: connection?.username, allowed: [] as string[], isClosed: connection === undefined };
    for (const request of REQUESTS) {
      const code = answers.isClosed ? undefined : await connection?.send(request).catch(() => undefined);
      if (code === undefined) answers.isClosed = true;
      else if (code < 0x80) answers.allowed.push(request);
    }
    await connection?.close();
    return answers;
  };
  return {
    connect,
    ask,
    enforce: (config: Config) =>
      broker.reconfigure({ rules: config.mqtt.acl.rules, auth: accessOptions(config), limits: {} }),
    async [Symbol.asyncDispose]() {
      await broker.close();
      await meta.close();
    },
  };
}

const load = (file: File): LoadedConfig =>
  loadConfig({
    program: completed(file),
    environment: { settings: {}, noColor: true, debug: false },
    dataPath: directory,
  });

/** Draws files until a broker starts with one. */
async function startWith(draw: () => File) {
  for (let attempts = 1; ; attempts++) {
    const file = draw();
    try {
      const loaded = load(file);
      const broker = await start(loaded);
      return { ...broker, file, loaded };
    } catch (error) {
      if (attempts === 50) throw error;
    }
  }
}

function reloaderOf(old: LoadedConfig, load: () => LoadedConfig, apply: (config: Config) => Promise<void>): Reloader {
  const settings = { effective: old, requested: old, own: old };
  const log = { ...nullLogger, setLevel: () => {} } as never;
  const node = {
    log,
    health: new Health({ checks: [] }),
    context: { onHangUp: () => {} },
    reloadable: [{ apply }],
    settings,
    facts: {},
  };
  const reloader = new Reloader(node, load);
  reloader.planWith(async (request) => ({ effective: interimSettings(settings.effective, request), findings: [] }));
  return reloader;
}

const ACCESS = /^mqtt\.(auth|acl)\./;

/** The settings of the first file, and those of its edits. Random ones would seldom change a method that is in use. */
const OPENINGS: readonly (readonly [first: RegExp, edited: RegExp])[] = [
  [/^/, /^/],
  [/^/, ACCESS],
  [/acl\.|anonymous/, /users|password_file|key_file|auth\.http\.url/],
  [/auth\.users|key_file|default/, /auth\.(users|anonymous|client_ids|order|jwt)/],
  [/key_file|auth\.http\.url/, /claim|acl_field/],
  [/certificate|psk/, ACCESS],
];

const hasUsers = (file: File): boolean => (file['mqtt.auth.users'] ?? file['mqtt.auth.password_file']) !== undefined;
const isSameIn = (one: File, other: File, keys: RegExp): boolean =>
  Object.keys({ ...one, ...other }).every((key) => !keys.test(key) || isDeepStrictEqual(one[key], other[key]));

/** Describes the first broken promise. */
async function check(seed: number): Promise<string | undefined> {
  const prng = createPrng(seed);
  const [first, edited] = prng.pick(OPENINGS);
  await using running = await startWith(() => edit(prng, {}, 8, first));
  const clients = [
    ...new Set([prng.pick(CLIENTS.filter(({ password }) => password)), prng.pick(CLIENTS), prng.pick(CLIENTS)]),
  ];
  const askAll = async (broker: Pick<typeof running, 'ask'>): Promise<Answers[]> => {
    const all = [];
    for (const client of clients) all.push(await broker.ask(client));
    return all;
  };
  let { file, loaded } = running;
  const reloader = reloaderOf(loaded, () => loaded, running.enforce);
  const history = [JSON.stringify(file)];
  for (let step = 0, steps = prng.between(1, 3); step < steps; step++) {
    await using restarted = await startWith(() => {
      const next = edit(prng, file, 3, edited);
      // A new broker does not know that there were users, and would admit anonymous clients.
      return hasUsers(file) && !hasUsers(next) ? edit(prng, file, 0) : next;
    });
    loaded = restarted.loaded;
    const isConfirmed = prng.chance(0.7);
    history.push(`${isConfirmed ? '' : 'un'}confirmed ${JSON.stringify(restarted.file)}`);
    const before = await askAll(running);
    const connected = await Promise.all(clients.map(running.connect));
    const refusal = await reloader.reload('test', { isConfirmed }).then(
      () => undefined,
      (error: unknown) => error,
    );
    const [old, next] = [completed(file), completed(restarted.file)];
    const hasSameListeners = isSameIn(old, next, /^mqtt\.(listeners|plugins)/);
    const isUnchanged = refusal !== undefined || isSameIn(old, next, ACCESS);
    const [now, expected] = [await askAll(running), isUnchanged ? before : await askAll(restarted)];
    for (const [index, who] of clients.entries()) {
      const earlier = connected[index] && (await running.ask(who, connected[index]));
      const promises = {
        'refused without a reason':
          refusal && (!/awaits a restart|reload --yes/.test(String(refusal)) || (isConfirmed && hasSameListeners)),
        'a new login differs from the file in effect': !isDeepStrictEqual(now[index], expected[index]),
        'an earlier login differs from a new one':
          earlier && !earlier.isClosed && !isDeepStrictEqual(earlier, now[index]),
        'disconnected, although no login has changed':
          earlier?.isClosed && (refusal || isSameIn(old, next, /^mqtt\.auth\./)),
      };
      const [broken] = Object.entries(promises).find(([, isBroken]) => isBroken) ?? [];
      const seen = JSON.stringify({ who, earlier, now: now[index], expected: expected[index] });
      if (broken) return [`${broken}: ${refusal ?? ''} ${seen}`, ...history].join('\n');
    }
    if (refusal === undefined && !hasSameListeners) break;
    if (refusal === undefined) file = restarted.file;
  }
  return undefined;
}

beforeAll(() => {
  mockHttp(respond);
  // A failed login is checked against these, so that it takes as long as any other.
  jest.replaceProperty(DUMMY_HASH as { cost: number }, 'cost', 2);
  jest.replaceProperty(DUMMY_VERIFIER, 'iterations', 1);
});
afterAll(() => {
  jest.restoreAllMocks();
  rmSync(directory, { recursive: true });
});

it('draws every setting of the logins, the rules, the listeners and the plug-ins', () => {
  const keys = allSettings().map(({ path }) => publicName(path.join('.')));
  expect(keys.filter((key) => /^mqtt\.(auth|acl|listeners|plugins)\b/.test(key) && !isDrawn(key))).toEqual([]);
});

const FIRST_SEED = Number(process.env['FIRST_SEED'] ?? 1);
const SEEDS = Array.from({ length: Number(process.env['SEEDS'] ?? 30) }, (_, index) => FIRST_SEED + index);

it.each(SEEDS)('a reload equals a start with the file, or changes nothing, with seed %i', async (seed) => {
  expect(await check(seed)).toBeUndefined();
});
