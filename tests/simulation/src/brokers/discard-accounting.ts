// Sessions and share groups get a backlog, and then meet an event that may discard it. Presence is on, and the brokers
// come under memory pressure. Each queue is used once, so that one record cannot make up for the lack of another.
//
// Invariants:
//   - Each acknowledged message is delivered, is a dead letter, or is in the stored records of its queue. A queue is
//     exempt if a broker process ended while it was in use, because records are written after the discard.
//   - Without faults, exact records count no message twice, and none that was delivered.

import type { MetaClient } from '@robustmq/meta-raft/client';
import type { BrokerHooks, StartBrokerDeps } from '@robustmq/mqtt-broker';
import { ReasonCode } from '@robustmq/mqtt-broker/client';
import { DeletionStore } from '@robustmq/mqtt-broker/internal';
import type { Prng } from '@robustmq/stdx/prng';
import type { BrokerLife } from './broker-program.js';
import { ToldClient, type ToldClientDeps, type ToldConnect } from './told-client.js';

interface DiscardAccountingDeps extends ToldClientDeps {
  readonly nodes: readonly number[];
  readonly prng: Prng;
  readonly violate: (what: string) => void;
  /** See BrokerNemesis. */
  readonly calmSinceMs: () => number;
  /** Returns how many broker processes have ended. */
  readonly restarts: () => number;
}

const EVENTS = [
  'clean start',
  'takeover',
  'session expiry',
  'message expiry',
  'unsubscribe',
  'retention',
  'rejection',
  'token expiry',
  'login rules',
] as const;

interface Round {
  readonly clientId: string;
  readonly filter: string;
  readonly event: (typeof EVENTS)[number];
  readonly acknowledged: string[];
  /** `faulty`: a fault was active. `interrupted`: a broker process ended too. */
  conditions: 'calm' | 'faulty' | 'interrupted';
}

type Connect = Omit<ToldConnect, 'to'>;

const CONCURRENT_ROUNDS = 8;
const RETENTION_MS = 8_000;
/** A client gives up on a connection that does not respond for this long. */
const RESPONSE_MS = 3_000;
/** Without faults, a discard is recorded within this time. */
const RECORDED_MS = 3_000;
const DEAD_LETTERS = { clientId: 'operator', resumes: true, expirySeconds: 3600 };

export class DiscardAccounting {
  readonly engine = { presence: true, messageRetentionMs: RETENTION_MS };
  readonly shareGroups = ['limited max_deliveries=3'];
  readonly #deps: DiscardAccountingDeps;
  readonly #rounds: Round[] = [];
  /** The payloads that were delivered or became dead letters. */
  readonly #handled = new Set<string>();
  #pressure: 'normal' | 'high' | 'critical' = 'normal';
  #isHealed = false;
  #sequence = 0;

  constructor(deps: DiscardAccountingDeps) {
    this.#deps = deps;
  }

  get acknowledged(): number {
    return this.#rounds.flatMap(({ acknowledged }) => acknowledged).length;
  }

  /** A user name is followed by the kind of its token. */
  depsOf({ clock }: BrokerLife): Pick<StartBrokerDeps, 'hooks' | 'memoryPressure'> {
    const authenticators: BrokerHooks['authenticators'] = [
      ({ username: name = 'owner' }) => {
        const [username, token] = name.split(' ');
        const rules = [...(token === 'narrow' ? ['deny subscribe +/odd'] : []), 'allow all #', 'allow all $refused/#'];
        const expiresAtMs = token === 'short' ? clock.wallTime() + 500 : undefined;
        return {
          kind: 'accepted',
          username,
          expiresAtMs,
          loginPermissions: JSON.stringify({ source: 'jwt', rules, claims: {} }),
        };
      },
    ];
    return { hooks: { authenticators }, memoryPressure: () => this.#pressure };
  }

  /** Resolves after heal(), once the records in `meta` are checked. */
  async run(meta: MetaClient): Promise<void> {
    const endings: Promise<void>[] = [];
    const play = async () => {
      while (!this.#isHealed) endings.push((await this.#play()).ending);
    };
    await Promise.all([this.#varyPressure(), ...Array.from({ length: CONCURRENT_ROUNDS }, play)]);
    await Promise.all(endings);
    await this.#drain(DEAD_LETTERS, '$replay/earliest/$refused/#');
    await this.#pause(5 * RECORDED_MS); // a group without members is deleted late
    await this.#check(meta);
  }

  heal(): void {
    this.#isHealed = true;
  }

  async #varyPressure(): Promise<void> {
    const prng = this.#deps.prng.fork('memory');
    while (!this.#isHealed) {
      await this.#pause(prng.between(2_000, 6_000));
      this.#pressure = prng.pick(['high', 'critical'] as const);
      await this.#pause(prng.between(200, 1_500));
      this.#pressure = 'normal';
    }
  }

  async #play(): Promise<{ readonly ending: Promise<void> }> {
    const { prng, world, restarts } = this.#deps;
    const [clientId, event] = [`c${this.#rounds.length}`, prng.pick(EVENTS)];
    const filter = `${prng.pick(['', '', '$share/plain/', '$share/limited/'])}${clientId}/#`;
    const round: Round = { clientId, filter, event, acknowledged: [], conditions: 'calm' };
    this.#rounds.push(round);
    const session = { clientId, resumes: true, expirySeconds: 3600, receiveMaximum: 2, onMessage: () => {} };
    (await this.#connect(session, filter)).leave();
    const began = { atMs: world.nowMs, restarts: restarts() };
    await this.#publish(round);
    this.#deps.say(clientId, `meets ${event} with ${filter}`);
    await this.#meet(round, session);
    return { ending: this.#end(round, session, began) };
  }

  async #publish({ clientId, event, acknowledged }: Round): Promise<void> {
    const publisher = await this.#connect({ clientId: `${clientId}-publisher` });
    for (let n = this.#deps.prng.between(3, 12); n > 0; n--) {
      const message = {
        topic: `${clientId}/${n % 2 ? 'odd' : 'even'}`,
        payload: `${clientId} ${this.#sequence++}`,
        qos: 1,
      } as const;
      const reason = await this.#inTime(
        publisher.publish({ ...message, ...(event === 'message expiry' && { expirySeconds: 1 }) }),
      );
      if (reason !== ReasonCode.success) break;
      acknowledged.push(message.payload);
    }
    publisher.leave();
  }

  async #meet(round: Round, session: Connect): Promise<void> {
    const { event, filter } = round;
    if (event === 'retention') {
      await this.#pause(RETENTION_MS + 500);
      await this.#publish(round); // storage applies retention on append
      return await this.#pause(this.#deps.prng.pick([0, RECORDED_MS, RECORDED_MS]));
    }
    if (event === 'message expiry') return await this.#pause(1_500);
    const changes: Record<typeof event, Partial<Connect>> = {
      'clean start': { resumes: false },
      takeover: { username: 'intruder' },
      'session expiry': { expirySeconds: 1 },
      unsubscribe: {},
      rejection: { onMessage: (_, acknowledge) => acknowledge(ReasonCode.unspecifiedError) },
      'token expiry': { username: 'owner short' },
      'login rules': { username: 'owner narrow', onMessage: this.#handle },
    };
    const client = await this.#connect({ ...session, ...changes[event] });
    if (event === 'unsubscribe') await this.#inTime(client.unsubscribe(filter));
    await this.#pause(1_000);
    client.leave();
    if (event === 'session expiry') await this.#pause(2_000);
  }

  /** Receives what is still queued. */
  async #end(
    round: Round,
    session: Connect,
    began: { readonly atMs: number; readonly restarts: number },
  ): Promise<void> {
    const { calmSinceMs, restarts } = this.#deps;
    await this.#drain(session);
    await this.#pause(RECORDED_MS);
    if (restarts() > began.restarts) round.conditions = 'interrupted';
    else if (calmSinceMs() > began.atMs) round.conditions = 'faulty';
  }

  /** Repeats until no fault has interfered. */
  async #drain(session: Connect, filter?: string): Promise<void> {
    const { calmSinceMs, world } = this.#deps;
    for (let beganMs = -1; calmSinceMs() > beganMs; ) {
      beganMs = world.nowMs;
      const client = await this.#connect({ ...session, onMessage: this.#handle }, filter);
      await this.#pause(RESPONSE_MS);
      if (!client.isOpen) beganMs = -1;
      client.leave();
    }
  }

  readonly #handle: NonNullable<ToldConnect['onMessage']> = (payload, acknowledge) => {
    this.#handled.add(payload);
    acknowledge(ReasonCode.success);
  };

  async #check(meta: MetaClient): Promise<void> {
    const records = await new DeletionStore(meta).list('all');
    const entries = records.flatMap(({ queues, isExact }) => queues.map((queue) => ({ isExact, ...queue })));
    const total = (some: typeof entries) => some.reduce((sum, { messages }) => sum + messages, 0);
    // A broker that lags by more than the retention cannot tell whose messages it has missed.
    let unnamed = total(entries.filter(({ name }) => name.startsWith('mqtt/')));
    for (const { clientId, filter, event, acknowledged, conditions } of this.#rounds) {
      const own = entries.filter(({ name }) => name === clientId || name === filter);
      const missing = acknowledged.filter((payload) => !this.#handled.has(payload)).length;
      if (conditions === 'faulty') unnamed -= Math.max(0, missing - total(own));
      const isWrong =
        conditions === 'calm'
          ? total(own) < missing || total(own.filter(({ isExact }) => isExact)) > missing
          : unnamed < 0;
      if (isWrong)
        this.#deps.violate(
          `after ${event}, ${filter} lacks ${missing} messages, and ${total(own)} are recorded (${conditions})`,
        );
    }
  }

  /** Tries random machines until one accepts the connection and the subscription. */
  async #connect(connect: Connect, filter?: string): Promise<ToldClient> {
    const { prng, nodes } = this.#deps;
    for (;;) {
      const connecting = ToldClient.connect(this.#deps, { ...connect, to: prng.pick(nodes) }).catch(() => undefined);
      const client = await this.#inTime(connecting);
      if (
        client instanceof ToldClient &&
        (filter === undefined || (await this.#inTime(client.subscribe(filter, 1))) === 1)
      )
        return client;
      void connecting.then((late) => late instanceof ToldClient && late.leave());
      await this.#pause(300);
    }
  }

  #inTime<T>(response: Promise<T>): Promise<T | undefined> {
    return Promise.race([response, this.#pause(RESPONSE_MS)]);
  }

  #pause(ms: number): Promise<undefined> {
    return new Promise((resolve) =>
      this.#deps.world.schedule(ms, { source: 'script', fire: () => resolve(undefined) }),
    );
  }
}
