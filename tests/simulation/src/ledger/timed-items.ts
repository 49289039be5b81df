// Data whose fate depends on time, and the checks of it by the true time of the simulation.
//
// Invariants:
//   - No session, stream record, retained value, ban or delay ends before its interval has passed, on any broker.
//   - After a start with the right clock, no session, ban or delay lasts longer than its interval from that start.
//   - A retained topic has the value of its last message, will or delayed message.
//
// A start with the clock ahead cannot be told from downtime. The caller names what that excuses.

import { BanStore } from '@robustmq/mqtt-broker/access';
import { ReasonCode } from '@robustmq/mqtt-broker/client';
import { takeLabel } from '../brokers/take-label.js';
import { ToldClient, type ToldConnect, type ToldMessage } from '../brokers/told-client.js';
import { HOUR_MS } from './features.js';
import { type Connection, connectToAny, type QueueDeps } from './queue-clients.js';
import { TIMED_STREAM_ROOT } from './settings.js';

/** The interval of every session, expiring message, ban and delay. */
export const INTERVAL_MS = 6 * HOUR_MS;
/** Nothing is checked this close to the end of its interval. */
export const MARGIN_MS = 300_000;
/** What is due happens within this time after the last fault. */
const SETTLED_MS_MAX = 45_000;
/** A broker without faults has sent what it has for a client after this time. */
const SENT_MS = 1_000;
const INTERVAL_SECONDS = INTERVAL_MS / 1000;
const RETAINED_ROOT = 'k';
/** A check renews a session, so each needs its own: one with the wrong clock, and one on each side of the expiry. */
const SESSIONS = ['first', 'second', 'third'] as const;

type Kind = 'session' | 'expiring value' | 'ban' | 'delay';

/** One item of each kind. */
interface Batch {
  readonly name: string;
  createdMs: number;
  readonly excused: Set<Kind>;
  readonly sessions: string[];
}

export class TimedItems {
  readonly #deps: QueueDeps;
  readonly #batches: Batch[] = [];
  /** By name, the value that a retained topic must have. */
  readonly #lastWords = new Map<string, string>();
  /** The true time of the last start, once all clocks are right for good. */
  rightSinceMs = Number.POSITIVE_INFINITY;
  #clients = 0;

  constructor(deps: QueueDeps) {
    this.#deps = deps;
  }

  /** Creates one item of each kind, through the given machine or any. */
  async create(name: string, on?: number): Promise<void> {
    const { deployment } = this.#deps;
    const sessions = SESSIONS.map((one) => `${name} ${one}`);
    this.#batches.push({ name, createdMs: deployment.trueTimeMs, excused: new Set(), sessions });
    const topic = `${TIMED_STREAM_ROOT}/${name}`;
    const queue = async () => {
      await Promise.all(
        sessions.map((clientId) =>
          this.#visit({ clientId, expirySeconds: INTERVAL_SECONDS, on }, ({ client, succeeds }) =>
            succeeds(client.subscribe(topic, 1)),
          ),
        ),
      );
      await this.#publish({ topic, payload: name }, on);
    };
    const ban = { kind: 'client', value: `${name} banned`, reason: '' } as const;
    await Promise.all([
      queue(),
      this.retain(`${name} value`, 'kept', on),
      this.#publish({ ...retained(`${name} expiring`, 'kept'), expirySeconds: INTERVAL_SECONDS }, on),
      this.#publish(delayed(retained(`${name} delayed`, 'due'), INTERVAL_SECONDS), on),
      deployment.command((_, { meta, clock }) =>
        new BanStore(meta, clock).add({ ...ban, untilMs: clock.wallTime() + INTERVAL_MS }),
      ),
    ]);
  }

  /** The true time at which the first interval ends. */
  get firstEndMs(): number {
    return Math.min(...this.#batches.map(({ createdMs }) => createdMs)) + INTERVAL_MS;
  }

  /** The existing items of these kinds may end early. */
  excuse(...kinds: readonly Kind[]): void {
    for (const { excused } of this.#batches) for (const kind of kinds) excused.add(kind);
  }

  /** The existing items may count this as downtime. */
  age(ms: number): void {
    for (const batch of this.#batches) batch.createdMs -= ms;
  }

  async retain(name: string, value: string, on?: number): Promise<void> {
    await this.#publish(retained(name, value), on);
    this.#lastWords.set(name, value);
  }

  async retainWithDelay(name: string, value: string, on?: number): Promise<void> {
    await this.#publish(delayed(retained(name, value), 2), on);
    this.#lastWords.set(name, value);
  }

  forgetLastWord(name: string): void {
    this.#lastWords.delete(name);
  }

  /** Connects a device that retains `online`, and whose will is `offline`. The caller must end the connection. */
  async connectDevice(name: string, on?: number): Promise<Connection> {
    const connect = { clientId: name, will: retained(name, 'offline'), on };
    for (;;) {
      const connection = await connectToAny(this.#deps, connect);
      if (await connection.succeeds(connection.client.publish({ ...retained(name, 'online'), qos: 1 }))) {
        this.#lastWords.set(name, 'offline');
        return connection;
      }
      connection.client.leave();
    }
  }

  /** The device returns without a will. */
  async reconnectDevice(name: string, on?: number): Promise<void> {
    await this.#visit({ clientId: name, on }, ({ client, succeeds }) =>
      succeeds(client.publish({ ...retained(name, 'back'), qos: 1 })),
    );
    this.#lastWords.set(name, 'back');
  }

  /** A message with a short expiry from one machine reaches the other, and then expires there. */
  async checkShortExpiry(name: string, { from, to }: { readonly from: number; readonly to: number }): Promise<void> {
    const message = { ...retained(name, 'brief'), expirySeconds: 8 };
    const isThere = async () => (await this.#retainedOn(to)).has(message.payload);
    const arrives = () => this.#publish(message, from).then(isThere);
    await this.#expect(async () => !(await arrives()) && `machine ${to} withholds ${name}, which has not expired`);
    await this.#deps.pause(message.expirySeconds * 1000);
    await this.#expect(async () => (await isThere()) && `${name} does not expire on machine ${to}`);
  }

  async checkNewTimestamp(): Promise<void> {
    const { deployment, violate } = this.#deps;
    const fromMs = deployment.trueTimeMs;
    await this.#publish({ topic: `${TIMED_STREAM_ROOT}/now`, payload: 'now' });
    await this.#expect(async () => !(await this.#stream()).has('now') && 'the stream lacks a new message');
    const errorMs = Number((await this.#stream()).get('now')) - fromMs;
    if (errorMs < -SENT_MS || errorMs > deployment.trueTimeMs - fromMs + SENT_MS)
      violate(`the clock is right, but the time of a new message is wrong by ${Math.round(errorMs / 1000)} s`);
  }

  /** Call it without faults. With `seemsLater`, the clock makes the earlier bans look over, until it is corrected. */
  async check(when: string, { seemsLater = false } = {}): Promise<void> {
    const { deployment, count } = this.#deps;
    const onEach = async (problemOn: (machine: number) => Promise<string | false>) => {
      const { serving } = deployment;
      for (const { node } of serving) {
        const problem = await problemOn(node.host.id);
        if (problem) return problem;
      }
      return serving.length === 0 && 'no broker serves';
    };
    const checks = [
      () => onEach((machine) => this.#retainedProblem(machine)),
      () => this.#streamProblem(),
      ...(seemsLater ? this.#batches.slice(-1) : this.#batches).map(
        (batch) => () => onEach((machine) => this.#banProblem(batch, machine)),
      ),
      ...this.#batches.flatMap((batch) => {
        const clientId = batch.sessions.length > 2 || this.#isFinal ? batch.sessions.shift() : undefined;
        return clientId === undefined ? [] : () => this.#sessionProblem(batch, clientId);
      }),
    ];
    await Promise.all(checks.map((check) => this.#expect(check, `${when}, `)));
    count('checks of timed items');
  }

  get #isFinal(): boolean {
    return Number.isFinite(this.rightSinceMs);
  }

  /** Returns undefined if the item may be in either state. */
  #isOver({ createdMs, excused }: Batch, kind: Kind): boolean | undefined {
    const nowMs = this.#deps.deployment.trueTimeMs;
    // A clock that is set back repeats its readings, so a message may expire late by the error.
    if (nowMs >= this.rightSinceMs + INTERVAL_MS + MARGIN_MS) return kind === 'expiring value' ? undefined : true;
    return nowMs < createdMs + INTERVAL_MS - MARGIN_MS && !excused.has(kind) ? false : undefined;
  }

  #problem(batch: Batch, kind: Kind, { isOver }: { readonly isOver: boolean }): string | false {
    if (this.#isOver(batch, kind) !== !isOver) return false;
    return `the ${kind} from "${batch.name}" ${isOver ? 'has ended early' : 'outlasts its interval'}`;
  }

  async #retainedProblem(machine: number): Promise<string | false> {
    const found = await this.#retainedOn(machine);
    const problems = [
      ...Array.from(this.#lastWords, ([name, value]) => {
        const other = [...found].find((label) => label.startsWith(`${name}=`));
        return (
          !found.has(`${name}=${value}`) && `the last word is ${name}=${value}, but ${other ?? 'nothing'} is retained`
        );
      }),
      ...this.#batches.flatMap((batch) => [
        this.#problem(batch, 'expiring value', { isOver: !found.has(`${batch.name} expiring=kept`) }),
        this.#problem(batch, 'delay', { isOver: found.has(`${batch.name} delayed=due`) }),
      ]),
    ];
    const problem = problems.find(Boolean);
    return problem ? `${problem} on machine ${machine}` : false;
  }

  async #streamProblem(): Promise<string | false> {
    const found = await this.#stream();
    const missing = this.#batches.find(({ name }) => !found.has(name));
    return missing !== undefined && `the stream has lost the record from "${missing.name}"`;
  }

  async #banProblem(batch: Batch, to: number): Promise<string | false> {
    const connecting = ToldClient.connect(this.#deps, { to, clientId: `${batch.name} banned` }).catch(() => undefined);
    const response = await Promise.race([connecting, this.#deps.pause(5 * SENT_MS)]);
    if (response instanceof ToldClient) response.disconnect();
    else if (response !== ReasonCode.banned) return `machine ${to} does not respond to a banned client`;
    const problem = this.#problem(batch, 'ban', { isOver: response instanceof ToldClient });
    return problem && `${problem} on machine ${to}`;
  }

  /** The session keeps its message, because the client does not acknowledge it. */
  async #sessionProblem(batch: Batch, clientId: string): Promise<string | false> {
    let isOver = true;
    const connect = { clientId, resumes: true, expirySeconds: INTERVAL_SECONDS, onMessage: () => (isOver = false) };
    await this.#visit(connect, (connection) => this.#untilSent(connection));
    return this.#problem(batch, 'session', { isOver });
  }

  async #retainedOn(machine: number): Promise<Set<string>> {
    // The only active broker may have been replaced without knowing it yet, and then stays on standby.
    const on = this.#deps.serving === 'together' ? machine : undefined;
    let found = new Set<string>();
    await this.#visit({ clientId: `timed ${++this.#clients}`, on }, async (connection) => {
      const { client, succeeds } = connection;
      const isRead = (await succeeds(client.subscribe(`${RETAINED_ROOT}/#`, 0))) && (await this.#untilSent(connection));
      found = new Set(client.got);
      return isRead;
    });
    return found;
  }

  /** Returns the timestamps by label. */
  async #stream(): Promise<Map<string, number>> {
    const found = new Map<string, number>();
    await this.#deps.deployment.command(async (broker) => {
      const messages = broker.consume(`${TIMED_STREAM_ROOT}/#`, { from: 'earliest', until: 'now' });
      for await (const { payload, publishedAtMs } of messages) found.set(takeLabel(payload), publishedAtMs);
    });
    return found;
  }

  async #untilSent({ client, succeeds }: Connection): Promise<boolean> {
    await this.#deps.pause(SENT_MS);
    return await succeeds(client.ping());
  }

  /** The brokers may still be recovering from a fault, so only a problem that lasts is a violation. */
  async #expect(problemNow: () => Promise<string | false | undefined>, prefix = ''): Promise<void> {
    const { world, pause, violate } = this.#deps;
    for (const untilMs = world.nowMs + SETTLED_MS_MAX; ; await pause(SENT_MS)) {
      const isLast = world.nowMs >= untilMs;
      const problem = await problemNow();
      if (!problem) return;
      if (isLast) return violate(prefix + problem);
    }
  }

  #publish(message: Omit<ToldMessage, 'qos'>, on?: number): Promise<void> {
    return this.#visit({ clientId: `timed ${++this.#clients}`, on }, ({ client, succeeds }) =>
      succeeds(client.publish({ ...message, qos: 1 })),
    );
  }

  /** Connects until `act` succeeds. */
  async #visit(
    connect: Omit<ToldConnect, 'to'> & { readonly on?: number | undefined },
    act: (connection: Connection) => Promise<boolean>,
  ): Promise<void> {
    const { deployment, pause } = this.#deps;
    for (; ; await pause(SENT_MS)) {
      const connection = await connectToAny(this.#deps, connect);
      const isDone = await act(connection);
      connection.client.disconnect();
      await deployment.response(new Promise(() => {}), connection.isLost);
      connection.client.leave();
      if (isDone) return;
    }
  }
}

const retained = (name: string, value: string) => ({
  topic: `${RETAINED_ROOT}/${name}`,
  payload: `${name}=${value}`,
  retain: true,
});

const delayed = (message: ReturnType<typeof retained>, seconds: number) => ({
  ...message,
  topic: `$delayed/${seconds}/${message.topic}`,
});
