// Clients with a backlog of jobs subscribe to retained settings on other topics. They start when the faults are over,
// because a reconnect would end a wait that is otherwise endless.
//
// Invariants, unless a broker was lost or impaired:
//   - A worker that acknowledges nothing until its settings arrive at QoS 0 gets them, and then all its jobs.
//   - A client that stays behind for ever gets its settings after a bounded number of later jobs, even if it subscribes
//     again and again. Its jobs keep arriving, in order.

import { ReasonCode } from '@robustmq/mqtt-broker/client';
import type { ToldConnect } from '../brokers/told-client.js';
import { type Connection, connectToAny, type QueueDeps } from '../ledger/queue-clients.js';
import { Disturbance } from './disturbance.js';

const BACKLOG = 12;
const SETTINGS = ['a', 'b', 'c'];
/** The backlog outlasts the three seconds for which later messages are held. */
const JOB_MS = 350;
/** Later jobs may pass while a broker waits for its peers, and then take turns with the settings. */
const LATER_JOBS_MAX = 20;
const COMPLETE_MS = 20_000;
const POLL_MS = 50;
const RETRY_MS = 300;
const ATTEMPTS_MAX = 3;

type Receiver = (payload: string, acknowledge?: (reason: ReasonCode) => void) => void;

export async function checkRetainedProgress(deps: QueueDeps, isOver: () => boolean): Promise<void> {
  while (!isOver()) await deps.pause(RETRY_MS);
  const play = async (name: string, game: (round: Round) => Promise<void>) => {
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      while (deps.deployment.isImpaired || deps.deployment.serving.length === 0) await deps.pause(RETRY_MS);
      const round = new Round(`${name}${attempt}`, { ...deps, prng: deps.prng.fork(`${name}${attempt}`) });
      await game(round);
      if (!round.disturbance.hasOccurred) return;
    }
  };
  await Promise.all([play('worker', (round) => round.playWorker()), play('laggard', (round) => round.playLaggard())]);
}

class Round {
  readonly disturbance: Disturbance;
  readonly #deps: QueueDeps;
  readonly #root: string;
  readonly #isPersistent: boolean;
  readonly #connections: Connection[] = [];
  readonly #settings = new Set<string>();
  /** The numbers of the jobs, in the order of their first deliveries. */
  readonly #jobs = new Set<number>();
  #published = 0;

  constructor(root: string, deps: QueueDeps) {
    this.#deps = deps;
    this.#root = root;
    this.#isPersistent = deps.prng.chance(0.6);
    this.disturbance = new Disturbance(deps.deployment);
  }

  async playWorker(): Promise<void> {
    const { prng, count, violate } = this.#deps;
    const unfinished: (() => void)[] = [];
    const onMessage = this.#receiver((finish) => {
      if (finish) unfinished.push(finish);
      if (this.#hasSettings) for (const one of unfinished.splice(0)) one();
    });
    const source = await this.#connect({ clientId: `source of ${this.#root}` });
    let worker = await this.#fallBehind(source, onMessage);
    if (this.#isPersistent && prng.chance(0.5)) {
      worker.client.leave();
      unfinished.length = 0;
      worker = await this.#connectSubscriber(onMessage);
    }
    // Retained messages that wait for the queue must not delay the settings.
    if (prng.chance(0.5)) await this.disturbance.await(worker, worker.client.subscribe(`${this.#root}/jobs/#`, 1));
    await this.disturbance.await(worker, worker.client.subscribe(`${this.#root}/settings/#`, 0));
    const isDone = () => this.#hasSettings && this.#jobs.size === BACKLOG;
    if (!(await this.#finish(isDone))) return;
    count('workers that need retained messages');
    if (!isDone()) violate(`the worker ${this.#root} waits for ever, with ${this.#progress}`);
  }

  async playLaggard(): Promise<void> {
    const { prng, pause, count, violate } = this.#deps;
    const source = await this.#connect({ clientId: `source of ${this.#root}` });
    const unfinished: (() => void)[] = [];
    const onMessage = this.#receiver((finish) => finish && unfinished.push(finish));
    const laggard = await this.#fallBehind(source, onMessage);
    const qos = prng.pick([0, 1] as const);
    const repeated = prng.pick([undefined, 'settings/#', 'jobs/#']);
    // With this filter, queued messages may match the settings, which must then wait.
    if (prng.chance(0.5))
      await this.disturbance.await(laggard, laggard.client.subscribe(`${this.#root}/#`, 1, { retainHandling: 2 }));
    await this.disturbance.await(laggard, laggard.client.subscribe(`${this.#root}/settings/#`, qos));
    const isDecided = () => this.#hasSettings || this.#jobs.size > BACKLOG + LATER_JOBS_MAX;
    const work = async () => {
      // Each finished job is replaced, so the backlog keeps its length.
      if (unfinished.length > 0) await this.#publishJob(source);
      unfinished.shift()?.();
      if (repeated && prng.chance(0.5))
        await this.disturbance.await(
          laggard,
          laggard.client.subscribe(`${this.#root}/${repeated}`, repeated === 'jobs/#' ? 1 : qos),
        );
      await pause(JOB_MS);
    };
    if (!(await this.#finish(isDecided, work))) return;
    count(repeated ? 'repeated subscriptions behind a backlog' : 'subscriptions behind a backlog');
    if (!this.#hasSettings) violate(`${this.#root} stays behind, and is starved with ${this.#progress}`);
    if ([...this.#jobs].some((job, index) => job !== index)) violate(`${this.#root} got the jobs [${[...this.#jobs]}]`);
  }

  get #hasSettings(): boolean {
    return this.#settings.size === SETTINGS.length;
  }

  get #progress(): string {
    return `${this.#settings.size} of ${SETTINGS.length} settings and ${this.#jobs.size} jobs`;
  }

  /** Calls `onProgress` after each message. For a job, it passes the function that acknowledges it. */
  #receiver(onProgress: (finish?: () => void) => void): Receiver {
    return (payload, acknowledge) => {
      const [kind, name = ''] = payload.split(' ');
      const finish = () => acknowledge?.(ReasonCode.success);
      if (kind === 'job') this.#jobs.add(Number(name));
      else finish();
      if (kind === 'setting') this.#settings.add(name);
      onProgress(kind === 'job' ? finish : undefined);
    };
  }

  /** Retains the settings, and returns a subscriber with a backlog. */
  async #fallBehind(source: Connection, onMessage: Receiver): Promise<Connection> {
    const retain = (topic: string, payload: string) =>
      this.disturbance.await(source, source.client.publish({ topic, payload, qos: 1, retain: true }));
    for (const name of SETTINGS) await retain(`${this.#root}/settings/${name}`, `setting ${name}`);
    await retain(`${this.#root}/jobs/notice`, 'notice');
    const subscriber = await this.#connectSubscriber(onMessage);
    const subscribed = subscriber.client.subscribe(`${this.#root}/jobs/#`, 1, { retainHandling: 2 });
    await this.disturbance.await(subscriber, subscribed);
    await Promise.all(Array.from({ length: BACKLOG }, () => this.#publishJob(source)));
    return subscriber;
  }

  #publishJob(source: Connection): Promise<void> {
    const job = { topic: `${this.#root}/jobs/next`, payload: `job ${this.#published++}`, qos: 1 } as const;
    return this.disturbance.await(source, source.client.publish(job));
  }

  #connectSubscriber(onMessage: Receiver): Promise<Connection> {
    const session = this.#isPersistent && { resumes: true, expirySeconds: 600 };
    return this.#connect({ clientId: this.#root, receiveMaximum: 2, onMessage, onQoS0: onMessage, ...session });
  }

  async #connect(connect: Omit<ToldConnect, 'to'>): Promise<Connection> {
    const connection = await connectToAny(this.#deps, connect);
    this.#connections.push(connection);
    return connection;
  }

  /** Repeats `step` until the round is decided or its time is up. Returns whether it was undisturbed. */
  async #finish(isDecided: () => boolean, step = () => this.#deps.pause(POLL_MS)): Promise<boolean> {
    const { world } = this.#deps;
    const untilMs = world.nowMs + COMPLETE_MS;
    while (!isDecided() && !this.disturbance.hasOccurred && world.nowMs < untilMs) await step();
    const isUndisturbed = !this.disturbance.hasOccurred && !this.#connections.at(-1)?.isLost();
    for (const { client } of this.#connections) client.leave();
    return isUndisturbed;
  }
}
