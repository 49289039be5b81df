// Reloads a running broker from one random file to another, and compares what its clients may then do with what they
// may do under each file alone. `FIRST_SEED=1000 SEEDS=5000` runs other seeds.

import { rmSync } from 'node:fs';
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { type RunningBroker, type StartBrokerDeps, startBroker } from '@robustmq/mqtt-broker';
import { DUMMY_HASH, DUMMY_VERIFIER, installPlugins } from '@robustmq/mqtt-broker/internal';
import { memoryLink, TestClient } from '@robustmq/mqtt-broker/testing';
import { type Config, Health, type LoadedConfig, loadConfig } from '@robustmq/node-runtime';
import { allSettings } from '@robustmq/node-runtime/internal';
import { GiB } from '@robustmq/stdx/byte-size';
import { systemClock as clock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { createPrng, type Prng } from '@robustmq/stdx/prng';
import { MemoryShardStorage } from '@robustmq/storage-adapter';
import { Reloader } from '../src/node/config-reload.js';
import { interimSettings } from '../src/settings/interim-settings.js';
import { enforcedRules } from '../src/settings/node-settings.js';
import { brokerOptions } from '../src/start/broker-options.js';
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
} from './access-files.js';

const REQUESTS = [
  ...SUBSCRIPTIONS.map((filter) => `subscribe to ${filter}`),
  ...TOPICS.map((topic) => `publish to ${topic}`),
];

/** What a broker tells one client. A client that is refused has no login, and may do nothing. */
interface Answers {
  readonly login?: { readonly username: string | undefined; readonly source: string | undefined };
  readonly allowed: readonly string[];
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
  const ask = async (who: Client): Promise<Answers> => {
    const [options, deps] = listeners.get(who.listener) ?? [];
    const peer = options && handshake(options, who);
    if (peer === undefined) return { allowed: [] };
    const link = memoryLink({ later: queueMicrotask, peer });
    deps?.accept(link.transport);
    const client = new TestClient(link, 5);
    using _closed = { [Symbol.dispose]: () => link.cut() };
    const clientId = `client-${connections++}`;
    const connack = await client
      .connect({ clientId, username: who.username, password: who.password } as never)
      .catch(() => undefined);
    if (connack?.reasonCode !== 0) return { allowed: [] };
    const { username, loginPermissions = '{}' } = broker.admin.identityOf(clientId) ?? {};
    // Publishes come first, so that the client receives none of them.
    for (const topicName of TOPICS) client.publish({ topicName, qos: 1 });
    const published: number[] = [];
    for (const _ of TOPICS) published.push((await client.receive('puback')).reasonCode);
    const codes = [...(await client.subscribe(SUBSCRIPTIONS)).reasonCodes, ...published];
    const allowed = REQUESTS.filter((_, index) => (codes[index] ?? 0x80) < 0x80);
    return { login: { username, source: JSON.parse(loginPermissions).source }, allowed };
  };
  return {
    async answers(clients: readonly Client[]): Promise<Answers[]> {
      const all = [];
      for (const client of clients) all.push(await ask(client));
      return all;
    },
    enforce({ rules, default: aclDefault, bounds: aclBounds }: ReturnType<typeof enforcedRules>) {
      return broker.reconfigure({ rules, aclDefault, aclBounds, limits: {} });
    },
    async [Symbol.asyncDispose]() {
      await broker.close();
      await meta.close();
    },
  };
}

/** Draws files until a broker starts with one. */
async function startEdited(prng: Prng, base: File, edits: number) {
  for (let attempts = 1; ; attempts++) {
    const file = edit(prng, base, edits);
    try {
      const loaded = loadConfig({
        program: completed(file),
        environment: { settings: {}, noColor: true, debug: false },
        dataPath: directory,
      });
      const broker = await start(loaded);
      return { ...broker, file, loaded };
    } catch (error) {
      if (attempts === 20) throw error;
    }
  }
}

function reloaderOf(old: LoadedConfig, next: LoadedConfig, apply: (config: Config) => Promise<void>): Reloader {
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
  const reloader = new Reloader(node, () => next);
  reloader.planWith(async (request) => ({ effective: interimSettings(settings.effective, request), findings: [] }));
  return reloader;
}

const STRICTNESS = ['allow', 'deny-with-rules', 'deny'];

/** With a change of these, the broker cannot tell what the new rules will deny to any client. */
const RULE_INPUTS = /claim|acl_field|_username$/;
/** With a change of these, it cannot tell which anonymous clients will get a name. */
const LOGINS = /auth\.(?!anonymous|client_ids|session)|plugins|site\.(client_certificate|ca|psk_file|proxy_)/;

/** Describes the first broken promise. */
async function check(seed: number): Promise<string | undefined> {
  const prng = createPrng(seed);
  await using running = await startEdited(prng, {}, 8);
  await using restarted = await startEdited(prng, running.file, 3);
  const clients = [...new Set(Array.from({ length: 5 }, () => prng.pick(CLIENTS)))];
  const [before, after] = [completed(running.file), completed(restarted.file)];
  const changed = Object.keys({ ...before, ...after }).filter(
    (key) => JSON.stringify(before[key]) !== JSON.stringify(after[key]),
  );
  const changes = (keys: RegExp) => changed.some((key) => keys.test(key));
  const oldAnswers = await running.answers(clients);
  const newAnswers = await restarted.answers(clients);
  const oldRules = enforcedRules(running.loaded.config);
  const newRules = enforcedRules(restarted.loaded.config);
  const needsConfirmation = STRICTNESS.indexOf(newRules.default) > STRICTNESS.indexOf(oldRules.default);
  // The reloads: without a confirmation, with one, or one after the other.
  const confirmations = needsConfirmation ? prng.pick([[false], [true], [false, false, true]]) : [prng.chance(0.5)];
  const reloader = reloaderOf(running.loaded, restarted.loaded, (config) => running.enforce(enforcedRules(config)));
  const broken: string[] = [];
  for (const isConfirmed of confirmations) {
    const isHeld = needsConfirmation && !isConfirmed;
    // What the new rules alone decide beside the running logins. The broker refuses them if it lacks one of their claims.
    const ofRules = await running.enforce({ ...newRules, default: (isHeld ? oldRules : newRules).default }).then(
      () => running.answers(clients),
      () => undefined,
    );
    await reloader.reload('test', { isConfirmed });
    for (const [index, now] of (await running.answers(clients)).entries()) {
      const [old, next, rules] = [oldAnswers[index], newAnswers[index], ofRules?.[index]];
      const isNamed = old?.login?.username !== undefined;
      // The new rules judge a client that has a name by its present login, so that their denials need not wait.
      const getsOtherLogin =
        isNamed &&
        (old.login?.username !== next?.login?.username ||
          (changes(/order|password_file|users|url|key_file/) && old.login?.source !== next?.login?.source));
      const isKnown = rules !== undefined && !changes(RULE_INPUTS) && (isNamed || !changes(LOGINS));
      for (const request of REQUESTS) {
        const [was, will, byRules, is] = [old, next, rules, now].map((one) => one?.allowed.includes(request));
        const promises = {
          'granted, although both files deny it': is && !was && !will,
          'denied, although both files allow it': !is && was && will && !(getsOtherLogin && !byRules),
          'granted, although the new rules deny it': is && isKnown && !byRules && !will,
          'denied without a confirmation': !is && isHeld && was && byRules,
        };
        for (const [promise, isBroken] of Object.entries(promises))
          if (isBroken)
            broken.push(
              `${promise}: ${request}, for ${JSON.stringify(clients[index])}, ${isConfirmed ? '' : 'un'}confirmed`,
            );
      }
    }
  }
  const edits = changed.map((key) => `${key}: ${JSON.stringify(before[key])} -> ${JSON.stringify(after[key])}`);
  return broken[0] && [broken[0], ...edits, `in ${JSON.stringify(running.file)}`].join('; ');
}

beforeAll(() => {
  jest.spyOn(globalThis, 'fetch').mockImplementation(respond);
  // A failed login is checked against these, so that it takes as long as any other.
  jest.replaceProperty(DUMMY_HASH as { cost: number }, 'cost', 2);
  jest.replaceProperty(DUMMY_VERIFIER, 'iterations', 1);
});
afterAll(() => {
  jest.restoreAllMocks();
  rmSync(directory, { recursive: true });
});

it('draws every setting of the logins, the rules, the listeners and the plug-ins', () => {
  const keys = allSettings().map(({ path }) => path.join('.'));
  expect(keys.filter((key) => /^mqtt\.(auth|acl|listeners|plugins)\b/.test(key) && !isDrawn(key))).toEqual([]);
});

const FIRST_SEED = Number(process.env['FIRST_SEED'] ?? 1);
const SEEDS = Array.from({ length: Number(process.env['SEEDS'] ?? 50) }, (_, index) => FIRST_SEED + index);

it.each(SEEDS)('a reload is safe in every state, with seed %i', async (seed) => {
  expect(await check(seed)).toBeUndefined();
});
