// Mock API data for situations that are slow to set up with real servers, such as 100,000 clients, an unreachable node,
// or unusual names.
import type {
  ApiEvent,
  Bans,
  Changes,
  Client,
  ClientRow,
  Flow,
  NodeRow,
  Overview,
  Problem,
  Rules,
  Settings,
  SilentTopics,
  Topic,
  TopicHistory,
  TopicRow,
  Trace,
  TraceEntry,
  TriedRules,
  Users,
  Why,
} from '@robustmq/admin/api';

export interface Scene {
  readonly overview: Overview;
  readonly clients: readonly ClientRow[];
  /** Leaf topics only. */
  readonly topics: readonly TopicRow[];
  readonly events: readonly ApiEvent[];
  readonly flow: Flow;
  readonly silent: SilentTopics;
}

export const SCENES = ['garden', 'crowd', 'silent-node', 'odd-names', 'nobody'] as const;
export type SceneName = (typeof SCENES)[number];

export function sceneOf(name: SceneName, nowMs: number): Scene {
  const clients = CLIENTS[name];
  const topics = name === 'nobody' ? [] : topicsOf(name === 'odd-names' ? ODD_TOPICS : GARDEN_TOPICS, nowMs);
  const events = name === 'nobody' ? [] : eventsOf(nowMs);
  const [flow, silent] = [flowOf(name, clients, topics), silentOf(name, nowMs)];
  return { overview: overviewOf(name, clients, nowMs), clients, topics, events, flow, silent };
}

const nobodyIsMissing = { missing: [] };
const SILENT = [{ node: 3, reason: 'It does not answer.' }];
const missingIn = (name: SceneName): Overview['missing'] => (name === 'silent-node' ? SILENT : []);

// Clients

const client = (id: string, more: Partial<ClientRow> = {}): ClientRow => ({
  id,
  node: 1 + (id.length % 3),
  user: 'garden',
  address: '10.1.0.17:51312',
  mqtt: '5.0',
  state: 'now',
  in: 0.8,
  out: 0,
  waiting: 0,
  sinceMs: 1_760_000_000_000,
  ...more,
});

const FEW = [
  client('app-9', { state: 'losing', say: 'loses 3/s', waiting: 10_000, out: 309 }),
  client('historian', { in: 0, out: 18_214 }),
  client('hub', { in: 1, out: 2102 }),
  client('logger', { state: 'away', say: 'offline, 812 queued', waiting: 812 }),
  ...Array.from({ length: 8 }, (_, index) => client(`sensor-${index + 1}`)),
];

const ODD = [
  client('urn:uuid:7d1c0a52-94b7-4f0e-8f5e-1f0a7c2b9e11:living-room-tablet:with:a:very:long:name'.repeat(6)),
  client('مضخة-الحديقة', { state: 'away', say: 'offline, 4 queued', waiting: 4 }),
  client('thermostat <b>7</b><script>alert(1)</script>'),
  client('..'),
  client('line\nend %2F & "quotes"'),
];

const CLIENTS: Readonly<Record<SceneName, readonly ClientRow[]>> = {
  garden: FEW,
  'silent-node': FEW,
  'odd-names': ODD,
  crowd: [...FEW, ...Array.from({ length: 99_988 }, (_, index) => client(`meter-${String(index).padStart(6, '0')}`))],
  nobody: [],
};

export function clientOf(scene: Scene, id: string): Client | undefined {
  const row = scene.clients.find((one) => one.id === id);
  if (!row) return undefined;
  return {
    ...row,
    keepAliveS: 60,
    sessionEndsS: 604_800,
    subscriptions: [
      { filter: 'garden/#', qos: 1 },
      { filter: '$share/workers/plant/+/state', qos: 0 },
    ],
    will: { topic: `status/${id.slice(0, 20)}`, qos: 1, retain: true },
    events: scene.events.filter((event) => event.client === id),
    ...nobodyIsMissing,
  };
}

// Topics

const GARDEN_TOPICS: readonly (readonly [string, string])[] = [
  ['garden/north/temperature', '21.4'],
  ['garden/north/humidity', '58'],
  ['garden/north/valve', 'open'],
  ['garden/south/temperature', '23.1'],
  ['plant/line-1/press-1/state', '{"temperature": 64.2, "pressure.bar": 4.1, "door": "closed"}'],
  ['plant/oven/zone-1', '180.5'],
  ['plant/oven/zone-2', '201.2'],
];

const ODD_TOPICS: readonly (readonly [string, string])[] = [
  ['/begins/with/nothing', '1'],
  ['invoice\u202efdp.exe', '12345678901234567890'],
  ['garden/مشتل/حرارة', '24.5'],
  [`${'urn:vendor:gateway:4f1c9a77:'.repeat(8)}/temperature`, '30.1'],
  ['<img src=x onerror=alert(1)>/%2F/..', '<script>alert(1)</script>'],
  [Array.from({ length: 40 }, (_, level) => level).join('/'), 'deep'],
];

const topicsOf = (topics: readonly (readonly [string, string])[], nowMs: number): TopicRow[] =>
  topics.map(([path, text], index) => ({
    path,
    rate: 0.5 + index / 4,
    topics: 1,
    isBranch: false,
    value: { bytes: Buffer.byteLength(text), text, isCut: false },
    atMs: nowMs - 700 * (index + 1),
    isRetained: index % 2 === 0,
  }));

/** Returns the first level and the children of expanded branches, as the server would. */
export function openRows({ topics }: Scene, open: readonly string[]): TopicRow[] {
  const rows = new Map<string, TopicRow>();
  for (const topic of topics) {
    const levels = topic.path.split('/');
    for (let depth = 1; depth <= levels.length; depth++) {
      const above = levels.slice(0, depth - 1).join('/');
      if (depth > 1 && !open.includes(above)) break;
      const path = levels.slice(0, depth).join('/');
      const before = rows.get(path);
      if (depth === levels.length) rows.set(path, { ...topic, isBranch: before?.isBranch ?? false });
      else {
        const counted = { rate: (before?.rate ?? 0) + topic.rate, topics: (before?.topics ?? 0) + 1 };
        rows.set(path, { isRetained: false, ...before, path, ...counted, isBranch: true });
      }
    }
  }
  return [...rows.values()];
}

export function topicOf(scene: Scene, name: string): Topic {
  const row = scene.topics.find((topic) => topic.path === name);
  if (!row?.value || row.atMs === undefined) return { name, rate: 0, ...nobodyIsMissing };
  const last = { atMs: row.atMs, publisher: 'sensor-1', qos: 1 as const, isRetained: true, payload: row.value };
  return { name, rate: row.rate, last, retained: last, ...nobodyIsMissing };
}

function silentOf(name: SceneName, nowMs: number): SilentTopics {
  const [clients, topics] = name === 'odd-names' ? [ODD, ODD_TOPICS] : [FEW.slice(2, 4), GARDEN_TOPICS.slice(0, 3)];
  const rows = topics.map(([topic], index) => ({
    topic,
    lastPublishedAtMs: nowMs - 18_720_000,
    silentMs: 18_720_000,
    limitMs: 240_000,
    say: `silent for 5 h 12 min; usual interval 30 s, ${index === 1 ? 'configured limit 4' : 'longest gap 2'} min`,
  }));
  const items = clients.map(({ id }, index) => {
    const own = rows.filter((_, at) => at % clients.length === index);
    return { clientId: id, topicCount: own.length, topics: own };
  });
  return {
    say: `${rows.length} of 212 watched topics are silent`,
    notes: ['31 topics are not watched yet.'],
    items,
    silent: rows.length,
    state: 'watching',
    missing: missingIn(name),
  };
}

// Events

const eventsOf = (nowMs: number): ApiEvent[] =>
  (
    [
      ['dropped', 'app-9', 'garden/north/temperature', '3 messages were dropped for app-9: its queue is full.'],
      [
        'refused',
        'sensor-8',
        'plant/secret/recipe',
        'sensor-8 may not publish to plant/secret/recipe: rule 2 of 10-devices denies it.',
      ],
      ['connected', 'app-9', undefined, 'app-9 connected from 10.2.7.31 to node 1.'],
      ['closed', 'greenhouse-controller-building-7-floor-2-row-14-soil-sensor-0042', undefined, 'It was closed.'],
      ['silent', 'hub', 'garden/north/valve', 'garden/north/valve of hub is silent: no message for 4 min.'],
      ['left', 'logger', undefined, 'logger left. It has a session, so messages wait for it.'],
    ] as const
  ).map(([kind, who, topic, say], index) => {
    const atMs = nowMs - 60_000 * index;
    return { id: `1-${index}`, atMs, lastMs: atMs, count: 1, kind, node: 1, client: who, ...(topic && { topic }), say };
  });

export const WHY: Why = {
  say: 'Its queue is full. app-9 reads more slowly than its topics are published.',
  happened: eventsOf(Date.UTC(2026, 11, 22, 2, 16)).slice(0, 1),
  steps: [
    { outcome: 'yes', what: 'app-9 is connected', say: 'To node 1, as user app, from 10.2.7.31.' },
    { outcome: 'yes', what: 'Rule 5 allows it', say: 'allow subscribe user=app garden/# in 20-apps' },
    { outcome: 'no', what: 'Its queue is full', say: '10,000 of 10,000 messages wait. The next one is dropped.' },
  ],
  todo: [{ say: 'For short bursts a longer queue is enough:', command: 'mqtt.limits.max_queued_messages = 50000' }],
  missing: [],
};

// History and traces

/** Returns a history with a daily cycle. */
export function historyBetween(sinceMs: number, nowMs: number): TopicHistory {
  const points = Array.from({ length: 200 }, (_, index) => {
    const value = 20 + 4 * Math.sin(index / 32);
    return { atMs: nowMs - ((199 - index) * (nowMs - sinceMs)) / 200, value, least: value - 0.4, most: value + 0.4 };
  });
  return { points, messages: 86_400 };
}

export const TRACE: Trace = {
  id: 'trace-1',
  of: 'client',
  value: 'sensor-1',
  payloads: true,
  untilMs: Date.now() + 3_000_000,
};

export const traceOf = (nowMs: number): TraceEntry[] =>
  (
    [
      ['in', 'CONNECT, MQTT 5.0, clean start, keep alive 60 s'],
      ['broker', 'user garden is allowed by 10-devices'],
      ['out', 'CONNACK, success'],
      ['in', 'PUBLISH garden/north/temperature, QoS 1, 4 bytes'],
    ] as const
  ).map(([way, say], index) => {
    const payload = { bytes: 4, text: '21.4', isCut: false };
    return {
      id: `1-${index}`,
      atMs: nowMs - 100 * (4 - index),
      node: 1,
      way,
      client: 'sensor-1',
      say,
      ...(index === 3 && { payload }),
    };
  });

// Users, rules, bans and settings

const ADDED_MS = Date.UTC(2026, 11, 22, 2, 9);

export const ACCESS: { users: Users; rules: Rules; tried: TriedRules; bans: Bans; changes: Changes } = {
  users: {
    items: [{ name: 'ann', role: 'admin' }, { name: 'مضخة' }, { name: 'meters' }, { name: 'tom', role: 'view' }],
  },
  tried: {
    say: 'Clients would lose 1 right.',
    items: [
      {
        client: 'hub',
        node: 1,
        change: 'lost',
        does: 'subscribe',
        topic: 'garden/#',
        say: 'hub would no longer be allowed to read garden/#.',
      },
    ],
    more: 0,
    missing: [],
  },
  rules: {
    configured: ['allow all public/#'],
    items: [
      { name: '10-devices', rules: ['deny all plant/secret/#', 'allow publish user=garden garden/#'] },
      { name: '20-apps', rules: ['allow subscribe user=billing meter/#'] },
    ],
    otherwise: 'deny',
  },
  bans: {
    items: [
      { kind: 'client', value: 'sensor-99', untilMs: ADDED_MS + 43_200_000, reason: 'sends nonsense' },
      { kind: 'address', value: '10.4.0.0/16', reason: '60 wrong passwords' },
    ],
  },
  changes: {
    items: [
      { atMs: ADDED_MS, who: 'ann', from: '10.1.0.4', what: 'banned the address 10.4.0.0/16' },
      { atMs: ADDED_MS - 90_000_000, who: 'root', from: 'plant-2', what: 'drained node 2' },
    ],
  },
};

export const SETTINGS: Settings = {
  node: 1,
  items: [
    { key: 'data_path', value: '"/var/lib/robustmq"', from: 'robust-server.toml, line 1' },
    { key: 'mqtt.acl.default', value: '"deny"', from: 'ROBUSTMQ_MQTT_ACL_DEFAULT' },
  ],
};

// The overview

const HISTORY = { everyMs: 5000, length: 180 };

function overviewOf(name: SceneName, clients: readonly ClientRow[], nowMs: number): Overview {
  const connected = clients.filter((one) => one.state !== 'away').length;
  const now = {
    clients: connected,
    in: clients.length && 18_214,
    out: clients.length && 41_030,
    ackMs: clients.length ? 2.9 : null,
  };
  const ready = (node: number): NodeRow => ({
    node,
    isReady: true,
    state: 'ready',
    roles: ['meta', 'journal', 'broker'],
    version: '1.4.0',
    clients: Math.ceil(connected / 3),
    diskUsed: 0.4 + node / 100,
  });
  const silent: NodeRow = {
    node: 3,
    isReady: false,
    state: 'silent since 02:14',
    roles: ['meta', 'journal', 'broker'],
  };
  return {
    atMs: nowMs,
    problems: name === 'silent-node' ? PROBLEMS : [],
    now,
    away: clients.length - connected,
    ...(name === 'silent-node' && { silentTopics: 3 }),
    nodes: name === 'nobody' ? [ready(1)] : [ready(1), ready(2), name === 'silent-node' ? silent : ready(3)],
    missing: missingIn(name),
    answeredBy: 1,
    cluster: 'robustmq',
    mqtt: ['mqtt://127.0.0.1:1883'],
    anonymous: 'anonymous from this machine; remote clients need a user',
    history: {
      everyMs: HISTORY.everyMs,
      endMs: nowMs,
      begins: [],
      points: Array.from({ length: HISTORY.length }, (_, index) => ({
        ...now,
        in: now.in * (1 + Math.sin(index / 9) / 20),
        out: now.out * (1 + Math.sin(index / 7) / 20),
      })),
    },
  };
}

const PROBLEMS: Problem[] = [
  {
    id: 'node-3-silent',
    grave: true,
    say: 'Node 3 is unreachable since 02:14',
    more: 'Its clients moved to nodes 1 and 2, and no data is lost. If one more node fails, the cluster loses its quorum.',
    todo: [
      { say: 'Check that its machine is running.', command: 'ssh 10.1.0.13 systemctl status robustmq' },
      { say: 'If it is not running, start it. It catches up automatically.' },
    ],
  },
  {
    id: 'client-app-9-loses',
    grave: false,
    say: 'app-9 loses 3 messages a second',
    more: 'It reads more slowly than its topics are published.',
    todo: [],
    client: 'app-9',
    topic: 'garden/north/temperature',
  },
  { id: 'silent-topics', grave: false, say: '3 topics are silent', todo: [] },
];

function flowOf(name: SceneName, clients: readonly ClientRow[], topics: readonly TopicRow[]): Flow {
  const firstLevels = [...new Set(topics.map((topic) => topic.path.split('/')[0] ?? ''))].slice(0, 4);
  const publishers = clients.filter((one) => one.in && one.state === 'now').slice(0, 6);
  const receivers = clients.filter((one) => one.out || one.state !== 'now').slice(0, 5);
  return {
    filter: '#',
    publishers: publishers.map((one) => ({ client: one.id, rate: 400 })),
    morePublishers: { count: Math.max(0, clients.length - publishers.length), rate: 100 },
    topics: firstLevels.map((path) => ({ path, rate: 600 })),
    receivers: receivers.map(({ id, state, say, waiting = 0 }) => ({
      client: id,
      rate: 300,
      state,
      ...(say && { say }),
      waiting,
    })),
    moreReceivers: { count: 0, rate: 0 },
    published: publishers.map((one, index) => ({
      client: one.id,
      path: firstLevels[index % firstLevels.length] ?? '',
      rate: 400,
    })),
    received: receivers.map((one, index) => ({
      path: firstLevels[index % firstLevels.length] ?? '',
      client: one.id,
      rate: 300,
    })),
    missing: missingIn(name),
  };
}
