// Reloads a running broker with a sequence of random files, and compares what its clients may then do with what they
// may do under each file alone. `FIRST_SEED=1000 SEEDS=2000` runs other seeds.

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
import { at } from '@robustmq/stdx/at';
import { GiB } from '@robustmq/stdx/byte-size';
import { systemClock as clock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { createPrng } from '@robustmq/stdx/prng';
import { MemoryShardStorage } from '@robustmq/storage-adapter';
import { mockHttp } from '../../../mqtt-broker/test/support/mock-http.js';
import { Reloader } from '../../src/node/config-reload.js';
import { interimSettings } from '../../src/settings/interim-settings.js';
import { enforcedRules } from '../../src/settings/node-settings.js';
import { claimsOf } from '../../src/settings/pending-access.js';
import { brokerOptions } from '../../src/start/configuration/broker-options.js';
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
  /** The requests that are denied provisionally, by a disconnection without an answer. */
  readonly deferred: readonly string[];
}

type Rules = ReturnType<typeof enforcedRules>;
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
    let connection = earlier ?? (await connect(who));
    const answers = { username: connection?.username, allowed: [] as string[], deferred: [] as string[] };
    for (const request of REQUESTS) {
      if (connection === undefined) break;
      const code = await connection.send(request).catch(() => undefined);
      if (code === undefined) {
        answers.deferred.push(request);
        await connection.close();
        connection = await connect(who);
      } else if (code < 0x80) answers.allowed.push(request);
    }
    await connection?.close();
    return answers;
  };
  return {
    connect,
    ask,
    /** Whether the rules would allow a request if the client's name were true. */
    async allowsName({ username }: Client, request: string): Promise<boolean> {
      const topic = at(request.split(' '), 2).replace('$share/g/', '');
      const action = request.startsWith('publish') ? 'publish' : 'subscribe';
      return (await broker.checkAccess({ clientId: 'named', username, action, topic })).decision === 'allow';
    },
    enforce({ rules, default: aclDefault, previous: previousRules }: Rules, { mqtt }: Config) {
      return broker.reconfigure({ rules, aclDefault, previousRules, claims: claimsOf(mqtt.auth), limits: {} });
    },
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

const PASSWORDS = /^mqtt\.auth\.(users|password_file)$/;
const PER_USER = /^mqtt\.auth\.(users|anonymous|client_ids)$/;
const CLAIMS = /\.claims$/;
const LOGINS = /(users|password_file|key_file|jwks_url|auth\.http\.url|plugins)$/;
/** These can only deny more. */
const RESTRICTIONS = /(bind|anonymous|client_ids|share_rules|min_version|ciphers)$|acl\.http\./;

/** The settings of the first file, and those of its first edit. Random ones would seldom meet the special cases. */
const OPENINGS: readonly (readonly [first: RegExp, edited: RegExp])[] = [
  [/^/, /^/],
  [/^/, /^/],
  [/^/, RESTRICTIONS],
  [/acl\.|anonymous/, PASSWORDS],
  [/auth\.users|key_file|default/, PER_USER],
  [/key_file|auth\.http\.url/, CLAIMS],
];

/** Returns the rules as the only list. The broker accepts claims that no login supplies only beside previous rules. */
const alone = (list: Rules): Rules => ({
  ...list,
  previous: { rules: [], default: 'deny', users: [], sentNamesOn: [], pending: [], granted: [] },
});

/** Says which of the special cases apply to a client, from the files alone. */
function casesOf(before: File, after: File, who: Client, username: string | undefined) {
  const changed = Object.keys({ ...before, ...after }).filter(
    (key) => !/acl\.(rules|default)/.test(key) && JSON.stringify(before[key]) !== JSON.stringify(after[key]),
  );
  const only = (keys: RegExp): boolean => changed.every((key) => keys.test(key));
  const has = (file: File, keys: RegExp): boolean => Object.keys(file).some((key) => keys.test(key));
  const isConcerned = changed.some((key) => Object(before[key])[username ?? ''] !== Object(after[key])[username ?? '']);
  const sendsName = username === undefined && who.username !== undefined;
  return {
    awaitsPasswords:
      sendsName && has(after, /users|password_file/) && changed.some((key) => /users|password_file|order/.test(key)),
    isFirstPasswordLogin: only(PASSWORDS) && !has(before, LOGINS) && !has(before, /order/),
    isUnconcerned: only(PER_USER) && username !== undefined && !isConcerned && !has(before, /auth\.http\.url|plugins/),
    addsClaims: only(CLAIMS) && !has(before, CLAIMS),
    liftsNothing: only(RESTRICTIONS),
  };
}

/** Describes the first broken promise. */
async function check(seed: number): Promise<string | undefined> {
  const prng = createPrng(seed);
  const [first, edited] = prng.pick(OPENINGS);
  await using running = await startWith(() => edit(prng, {}, 8, first));
  // It has the running logins, and shows what one list of rules decides.
  await using twin = await start(running.loaded);
  const clients = [
    ...new Set([prng.pick(CLIENTS.filter(({ password }) => password)), prng.pick(CLIENTS), prng.pick(CLIENTS)]),
  ];
  const askAll = async (broker: typeof twin): Promise<Answers[]> => {
    const all = [];
    for (const client of clients) all.push(await broker.ask(client));
    return all;
  };
  let { file, loaded } = running;
  let effective = loaded.config;
  const reloader = reloaderOf(
    loaded,
    () => loaded,
    (config) => {
      effective = config;
      return running.enforce(enforcedRules(config), config);
    },
  );
  const under = (rules: Rules) => twin.enforce(alone(rules), effective).then(() => askAll(twin));
  let inFull = enforcedRules(effective);
  let last: Answers[] = [];
  const history = [JSON.stringify(file)];
  for (let step = 0, steps = prng.between(1, 3); step < steps; step++) {
    await using restarted = await startWith(() => {
      if (step === 0) return edit(prng, file, 3, edited);
      const next = edit(prng, prng.chance(0.2) ? running.file : file, 2, prng.pick([/^/, PER_USER, RESTRICTIONS]));
      return prng.chance(0.4) ? { ...next, 'mqtt.acl.rules': file['mqtt.acl.rules'] } : next;
    });
    ({ file, loaded } = restarted);
    const isConfirmed = prng.chance(0.6);
    history.push(`${isConfirmed ? '' : 'un'}confirmed ${JSON.stringify(file)}`);
    const connected = await Promise.all(clients.map(running.connect));
    const isHeld = (await reloader.reload('test', { isConfirmed })).unconfirmed.length > 0;
    const rules = { ...enforcedRules(loaded.config), ...(isHeld && { default: enforcedRules(effective).default }) };
    const [ofOld, ofRules, ofNext, ofNow] = [
      await under(inFull),
      await under(rules),
      await askAll(restarted),
      await askAll(running),
    ];
    for (const [index, who] of clients.entries()) {
      const now = at(ofNow, index);
      const earlier = await running.ask(who, connected[index]);
      const cases = casesOf(completed(running.file), completed(file), who, now.username);
      const readsAll = [ofOld, ofNow].every((one) => one[index]?.allowed.includes('subscribe to #'));
      for (const request of REQUESTS) {
        const [was, byRules, will, is, had] = [ofOld, ofRules, ofNext, ofNow, last].map((one) =>
          one[index]?.allowed.includes(request),
        );
        const isDeferred = now.deferred.includes(request);
        const isOwed = will && (was || (had && byRules));
        const promises = {
          'granted, although both files deny it': is && !was && !will,
          'granted, although the new rules deny it':
            is && !byRules && !(cases.awaitsPasswords && (await twin.allowsName(who, request))),
          'denied, although both lists allow it':
            !is && was && byRules && !cases.awaitsPasswords && !(isDeferred && request.endsWith('#')),
          'refused for good, although both files allow it': !is && !isDeferred && isOwed,
          'skipped by a wider subscription': readsAll && !is && isOwed && /^subscribe to \w+\/\w$/.test(request),
          'disconnected, although nothing can lift the denial': isDeferred && cases.liftsNothing && step === 0,
          'an outage for the first password login': cases.isFirstPasswordLogin && !is && was && will && step === 0,
          'a grant waits for other users': cases.isUnconcerned && !isHeld && will && !is,
          'a new claim waits': cases.addsClaims && step === 0 && !isHeld && will !== is,
          'granted only to an earlier login': !is && earlier.allowed.includes(request),
          'refused to an earlier login for good': is && ![...earlier.allowed, ...earlier.deferred].includes(request),
          'an earlier login is disconnected twice': earlier.deferred.length > now.deferred.length + 1,
        };
        const [broken] = Object.entries(promises).find(([, isBroken]) => isBroken) ?? [];
        if (broken) return [`${broken}: ${request}, for ${JSON.stringify(who)}`, ...history].join('\n');
      }
    }
    last = ofNow;
    if (effective.interimRules === undefined) inFull = rules;
    if (isHeld || prng.chance(0.5)) continue;
    const mistake = edit(prng, file, 0);
    for (loaded of [load(mistake), restarted.loaded]) await reloader.reload('test', { isConfirmed });
    history.push(`the corrected mistake ${JSON.stringify(mistake['mqtt.acl.rules'])}`);
    if (!isDeepStrictEqual(await askAll(running), last)) return ['a mistake has left a trace', ...history].join('\n');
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

/** Few seeds need a provisional denial. The default range has some for a pending login and for an added claim. */
const FIRST_SEED = Number(process.env['FIRST_SEED'] ?? 240);
const SEEDS = Array.from({ length: Number(process.env['SEEDS'] ?? 30) }, (_, index) => FIRST_SEED + index);

it.each(SEEDS)('a reload is safe in every state, with seed %i', async (seed) => {
  expect(await check(seed)).toBeUndefined();
});
