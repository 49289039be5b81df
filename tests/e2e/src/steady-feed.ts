// A continuous QoS 1 feed with one publisher (a press) per node, and a dashboard whose session must receive everything.
// All are stock clients that fail over to the next node.

import { systemClock } from '@robustmq/stdx/clock';
import { checkedLabelOf, variedPayload } from '@robustmq/stdx/internal/payloads';
import mqtt, { type IClientOptions, type MqttClient } from 'mqtt';
import { cleanups, DASHBOARD } from './clients.js';

const EVERY_MS = 100;

/** Numbers the feeds, because unacknowledged messages of one feed may be delivered to the next. */
let feeds = 0;

export class SteadyFeed {
  readonly #clients: readonly MqttClient[];
  readonly #acknowledged: string[] = [];
  readonly #received = new Set<string>();
  readonly #feeding: readonly Promise<void>[];
  readonly #published: number[] = [];
  readonly #name = ++feeds;
  /** The reconnect count of each client: the presses, then the dashboard. */
  readonly reconnects: number[];
  #state: 'feeds' | 'ends' = 'feeds';
  #session: 'kept' | 'lost' = 'kept';
  #onNews = () => {};

  private constructor(presses: readonly MqttClient[], dashboard: MqttClient) {
    this.#clients = [...presses, dashboard];
    this.reconnects = this.#clients.map((client) => (client.connected ? 0 : -1));
    for (const [i, client] of this.#clients.entries())
      client.on('connect', ({ sessionPresent }) => {
        this.reconnects[i] = (this.reconnects[i] ?? 0) + 1;
        if (client === dashboard && !sessionPresent) this.#session = 'lost';
      });
    dashboard.on('message', (_topic, payload) => {
      this.#received.add(checkedLabelOf(payload));
      this.#onNews();
    });
    this.#feeding = presses.map((press, number) => this.#feed(press, number));
  }

  /**
   * `addresses` has the host:port of each node, and the dashboard starts at the last one. A client fails over after 1.5
   * times `keepalive` seconds without traffic.
   */
  static async start(addresses: readonly string[], keepalive = 2): Promise<SteadyFeed> {
    const from = (first: number) => [...addresses.slice(first), ...addresses.slice(0, first)];
    const dashboard = connectTo(from(addresses.length - 1), { ...DASHBOARD, keepalive });
    await dashboard.subscribeAsync('plant/#', { qos: 1 });
    const presses = addresses.map((_, i) =>
      connectTo(from(i), { clientId: `press ${i}`, protocolVersion: 5, keepalive }),
    );
    const feed = new SteadyFeed(presses, dashboard);
    await feed.goesOn();
    return feed;
  }

  /** Resolves when the dashboard has received a message that each press sent after this call. */
  async goesOn(): Promise<void> {
    const next = [...this.#published];
    const isThere = (press: number) => {
      for (let i = next[press] ?? 0; i < (this.#published[press] ?? 0); i++)
        if (this.#received.has(this.#payload(press, i))) return true;
      return false;
    };
    await this.#until(() => next.every((_, press) => isThere(press)));
  }

  /** Resolves when the dashboard has all acknowledged messages. Rejects if its session was lost. */
  async endsWhole(): Promise<void> {
    this.#state = 'ends';
    await Promise.all(this.#feeding);
    await this.#until(() => this.#acknowledged.every((payload) => this.#received.has(payload)));
    await Promise.all(this.#clients.map((client) => client.endAsync(true)));
    if (this.#session === 'lost') throw new Error('the dashboard connected again, and its session was not there');
  }

  #payload(press: number, i: number): string {
    return `${this.#name} ${press} ${i}`;
  }

  async #until(holds: () => boolean): Promise<void> {
    while (!holds())
      await new Promise<void>((resolve) => {
        this.#onNews = resolve;
      });
  }

  async #feed(press: MqttClient, number: number): Promise<void> {
    for (let i = 0; this.#state === 'feeds'; i++) {
      this.#published[number] = i + 1;
      const payload = this.#payload(number, i);
      const outcome = await press.publishAsync('plant/press', variedPayload(payload), { qos: 1 }).then(
        () => 'acknowledged',
        () => 'refused', // rejected with a reason code, so not counted
      );
      if (outcome === 'acknowledged') this.#acknowledged.push(payload);
      await new Promise((resolve) => systemClock.setTimer(EVERY_MS, () => resolve(undefined)));
    }
  }
}

function connectTo(addresses: readonly string[], options: IClientOptions): MqttClient {
  const servers = addresses.map((address) => {
    const [host = '', port = ''] = address.split(':');
    return { host, port: Number(port), protocol: 'mqtt' as const };
  });
  const client = mqtt.connect({ ...options, servers, reconnectPeriod: 100, connectTimeout: 3_000 });
  client.on('error', () => {}); // it reconnects
  cleanups.push(() => client.endAsync(true).catch(() => {}));
  return client;
}
