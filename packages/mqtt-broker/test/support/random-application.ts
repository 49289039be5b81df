// An application whose every callback does ordinary things to its broker. A seed chooses the API, the callbacks and the
// actions. It never touches a bystander, only disconnects a keeper or a publisher, and does anything to a victim.

import { once } from 'node:events';
import { type AddressInfo, createServer, type Server } from 'node:net';
import { labelledPayload } from '@robustmq/stdx/internal/payloads';
import type { Prng } from '@robustmq/stdx/prng';
import { Aedes, type BrokerAedes, type Client } from '../../src/aedes.js';
import { type Broker, type BrokerHooks, createBroker, type QoS } from '../../src/index.js';
import { installPlugins, runAsPlugin } from '../../src/internal.js';
import { type Labelled, labelled } from './socket-device.js';

const HANDLERS = [
  'preConnect',
  'authenticate',
  'authorizePublish',
  'authorizeSubscribe',
  'authorizeForward',
  'published',
] as const;
const CLIENT_EVENTS = ['client', 'clientReady', 'clientDisconnect', 'clientError'] as const;
const PACKET_EVENTS = ['connackSent', 'publish', 'ack', 'subscribe', 'unsubscribe'] as const;
const HOOKS = [
  'redirect',
  'onConnect',
  'onConnected',
  'onDisconnected',
  'onPublish',
  'onSubscribe',
  'onDeliver',
  'onDiscard',
] as const;
const SITES = [
  ...HANDLERS,
  ...CLIENT_EVENTS,
  ...PACKET_EVENTS,
  ...HOOKS,
  'closed',
  'listener',
  'work',
  'consume',
  'callback',
] as const;
type Site = (typeof SITES)[number];
/** These are called for each message. */
const FREQUENT = /^(authorize(Publish|Forward)|published|publish|ack|onPublish|onDeliver|listener|work|consume)$/;
const ACTIONS_MAX = 400;
const NESTING_MAX = 3;

export const VICTIM_FILTERS = ['data/#', 'app/#', 'state/#', 'will/#', '$share/other/data/#', '$share/other/app/#'];

/** Mostly small, but also above the sizes at which the broker shares a payload, waits for storage, or reserves memory. */
export const payloadBytes = (prng: Prng): number =>
  prng.chance(0.03) ? prng.pick([5000, 70_000, 300_000, 1_200_000]) : prng.between(0, 40);

interface Cause {
  readonly id?: string | undefined;
  readonly topic?: string | undefined;
}

export class RandomApplication {
  /** The messages whose publish() has succeeded, and those that client.publish() has confirmed. */
  readonly confirmed: Labelled[] = [];
  readonly sentDirectly: (Labelled & { readonly clientId: string })[] = [];
  /** What its last listener and its worker have received. */
  readonly listened: Labelled[] = [];
  readonly worked: Labelled[] = [];
  /** The programming errors that the broker has logged or returned. */
  readonly errors: unknown[] = [];
  readonly api: 'aedes' | 'embedded' | 'plug-in';
  isActive = false;
  mayClose = false;
  closed: Promise<void> | undefined;
  port = 0;
  actions = 0;
  readonly #prng: Prng;
  readonly #clientIds: readonly string[];
  readonly #sites: ReadonlySet<Site>;
  readonly #chosen: readonly ((cause: Cause) => unknown)[];
  #broker!: Broker;
  #aedes!: BrokerAedes<Broker>;
  #server: Server | undefined;
  #nesting = 0;
  #sequence = 0;

  /** `clientIds` are those that it may touch. */
  constructor(prng: Prng, clientIds: readonly string[]) {
    this.#prng = prng;
    this.#clientIds = clientIds;
    this.api = prng.pick(['aedes', 'embedded', 'plug-in'] as const);
    const subset = <T>(all: readonly T[], share = prng.pick([0.15, 0.4, 1])) => [
      prng.pick(all),
      ...all.filter(() => prng.chance(share)),
    ];
    this.#sites = new Set([...subset(SITES), prng.pick(['listener', 'authorizeForward'] as const)]);
    this.#chosen = subset(Object.values(this.#actions()));
  }

  #actions(): Record<string, (cause: Cause) => unknown> {
    const prng = this.#prng;
    const client = (id = prng.pick(this.#clientIds)): Client | undefined => this.#aedes.clients[id];
    const victim = ({ id }: Cause) =>
      id?.startsWith('victim') ? id : prng.pick(this.#clientIds.filter((one) => one.startsWith('victim')));
    const qos = () => prng.pick([0, 1, 2] as const);
    const done = () => this.#act('callback');
    const many = Array.from({ length: 80 }, (_, n) => `extra/${n}`);
    return {
      close: ({ id }) => client(id)?.close(),
      closeOther: () => client()?.close(),
      destroySocket: ({ id }) => client(id)?.conn.destroy(),
      disconnect: ({ id }) => id && this.#broker.admin.disconnectClient(id),
      deleteSession: (cause) => this.#broker.admin.disconnectClient(victim(cause), 'session'),
      rewind: (cause) => this.#broker.admin.rewindClient(victim(cause), { from: 'earliest' }),
      redirect: ({ id }) =>
        this.#broker.redirectClients(({ clientId }) =>
          clientId === id ? { kind: 'now', serverReference: 'other' } : undefined,
        ),
      recheck: () => this.#broker.recheckPermissions(),
      changeQueue: () =>
        prng.chance(0.5) ? this.#broker.queues.delete('spare') : this.#broker.queues.add('spare', { filter: 'app/#' }),
      publishSame: ({ topic = '' }) =>
        /^(data|app|live)\//.test(topic) && this.publish(topic, Number(topic.at(-1)) as QoS),
      publishOther: () => this.publishAny(),
      publishRetained: () => this.publish(`state/${prng.between(0, 2)}`, prng.pick([0, 1] as const)),
      send: ({ id }) => this.#send(client(id), qos()),
      sendOther: () => this.#send(client(), qos()),
      subscribe: (cause) => client(victim(cause))?.subscribe({ topic: prng.pick(VICTIM_FILTERS), qos: qos() }, done),
      unsubscribe: (cause) => client(victim(cause))?.unsubscribe(prng.pick(VICTIM_FILTERS), done),
      subscribeMany: (cause) => {
        this.actions += 40;
        const one = client(victim(cause));
        for (const topic of many) one?.subscribe({ topic, qos: 1 }, () => {});
        for (const topic of many) one?.unsubscribe(topic, () => {});
      },
      listen: () =>
        this.#broker.subscribe(prng.pick(['data/#', 'live/#']), ({ topicName: topic }) =>
          this.#act('listener', { topic }),
        ),
      closeBroker: () => this.mayClose && this.close(),
      throw: ({ id }) => {
        if (id !== undefined) throw new Error('the application fails on purpose');
      },
    };
  }

  #act(site: Site, { id, topic }: Cause = {}): undefined {
    if (!this.isActive || !this.#sites.has(site) || this.actions >= ACTIONS_MAX || this.#nesting >= NESTING_MAX) return;
    if (!this.#prng.chance(FREQUENT.test(site) ? 0.05 : 0.3)) return;
    this.actions++;
    this.#nesting++;
    try {
      const result = this.#prng.pick(this.#chosen)({ id: this.#clientIds.find((one) => one === id), topic });
      if (result instanceof Promise) result.catch((error) => this.#report(error));
    } finally {
      this.#nesting--;
    }
  }

  #report(error: unknown): void {
    if (/^(TypeError|RangeError|AssertionFailure)/.test(String(error))) this.errors.push(error);
  }

  publishAny(): void {
    const qos = this.#prng.pick([0, 1, 2] as const);
    this.publish(`${this.#prng.pick(['app', 'live/app'])}/${qos}`, qos);
  }

  publish(topic: string, qos: QoS): void {
    const message = { topic, label: `app:${this.#sequence++}`, qos, retain: topic.startsWith('state/') };
    const payload = labelledPayload(message.label, payloadBytes(this.#prng));
    const wasOpen = this.closed === undefined;
    const done = (error?: unknown) => {
      if (!error && qos > 0 && wasOpen) this.confirmed.push(message);
      this.#act('callback');
    };
    if (this.api === 'plug-in' || this.#prng.chance(0.5)) this.#aedes.publish({ ...message, payload }, done);
    else this.#broker.publish({ topicName: topic, payload, qos, retain: message.retain }).then(done, done);
  }

  #send(client: Client | undefined, qos: QoS): void {
    const message = { topic: 'direct', label: `direct:${this.#sequence++}`, qos, retain: false };
    client?.publish({ ...message, payload: labelledPayload(message.label, payloadBytes(this.#prng)) }, (error) => {
      if (!error && qos > 0) this.sentDirectly.push({ ...message, clientId: client.id });
    });
  }

  async start(directory: string | undefined): Promise<void> {
    const log = (_text: unknown, fields?: { err?: unknown; error?: unknown }) =>
      this.#report(fields?.err ?? fields?.error);
    const engine = { streams: [{ name: 'data', topicFilter: 'data/#' }] };
    const options = { logger: { warn: log, error: log }, engine, ...(directory && { directory }) };
    this.closed = undefined;
    if (this.api === 'aedes') {
      this.#aedes = await Aedes.createBroker(options);
      this.#broker = this.#aedes.broker;
      this.#server = createServer(this.#aedes.handle).listen(0, '127.0.0.1');
      await once(this.#server, 'listening');
    } else {
      this.#broker = await createBroker({
        ...options,
        auth: { anonymous: 'loopback' },
        port: 0,
        hooks: this.api === 'embedded' ? this.#hooks() : {},
      });
      this.#aedes = this.#broker.aedes;
    }
    this.port = ((this.#server?.address() ?? this.#broker.addresses[0]) as AddressInfo).port;
    if (this.api !== 'plug-in') this.#install();
    else await installPlugins(this.#aedes, [async () => runAsPlugin('random', () => this.#install())]);
    const workOptions = { concurrency: 4, retryDelayMs: 10, closeTimeoutMs: 200 };
    await this.#broker.work(
      'jobs',
      'data/#',
      (job) => {
        this.worked.push(labelled({ ...job, retain: false }));
        this.#act('work', { topic: job.topicName });
      },
      workOptions,
    );
    this.#consume().catch((error) => this.#report(error));
  }

  async #consume(): Promise<void> {
    for await (const { topicName: topic } of this.#broker.consume('data/#')) this.#act('consume', { topic });
  }

  #hooks(): BrokerHooks {
    const hook =
      (site: Site) =>
      (...values: { clientId?: string; topicName?: string }[]) =>
        this.#act(site, { id: values.find((one) => one?.clientId)?.clientId, topic: values[0]?.topicName });
    return Object.fromEntries(HOOKS.filter((site) => this.#sites.has(site)).map((site) => [site, hook(site)]));
  }

  #install(): void {
    const aedes = this.#aedes;
    const act = (site: Site, client?: Pick<Client, 'id'> | null, packet?: unknown) =>
      this.#act(site, { id: client?.id, topic: Object(packet).topic });
    /** Acts, and then answers at once or in a later iteration of the event loop. */
    const reply = (site: Site, client: Pick<Client, 'id'> | null, packet: unknown, answer: () => void) => {
      act(site, client, packet);
      if (this.isActive && this.#prng.chance(0.02)) setImmediate(answer);
      else answer();
    };
    const handlers: Partial<BrokerAedes<Broker>> = {
      preConnect: (client, packet, done) => reply('preConnect', client, packet, () => done(null, true)),
      authenticate: (client, _name, _password, done) => reply('authenticate', client, {}, () => done(null, true)),
      authorizePublish: (client, packet, done) => reply('authorizePublish', client, packet, () => done(null)),
      authorizeSubscribe: (client, asked, done) => reply('authorizeSubscribe', client, {}, () => done(null, asked)),
      authorizeForward: (client, packet) => act('authorizeForward', client, packet) ?? packet,
      published: (packet, client, done) => reply('published', client, packet, () => done(null)),
    };
    for (const site of HANDLERS) if (this.#sites.has(site)) Object.assign(aedes, { [site]: handlers[site] });
    for (const site of CLIENT_EVENTS) aedes.on(site, (client: Client) => act(site, client));
    for (const site of PACKET_EVENTS)
      if (this.#sites.has(site)) aedes.on(site, (packet: unknown, client: Client | null) => act(site, client, packet));
    aedes.on('closed', () => act('closed'));
    aedes.broker.subscribe('#', ({ publisherId: id, topicName: topic }) => this.#act('listener', { id, topic }));
    aedes.broker.subscribe('#', (message) => void this.listened.push(labelled(message)));
  }

  close(): Promise<void> {
    const closing = this.#aedes instanceof Aedes ? this.#aedes[Symbol.asyncDispose]() : this.#broker.close();
    this.#server?.close();
    this.#server = undefined;
    this.closed = Promise.all([this.closed, closing]).then(() => {}); // a hook may have called close() just now
    return this.closed;
  }
}
