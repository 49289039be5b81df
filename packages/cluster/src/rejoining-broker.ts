// Carries an application's use of a broker from one instance to the next. A node creates a new instance at each rejoin.

import type {
  ApplicationMessage,
  AttachOptions,
  BrokerOptions,
  ConsumeOptions,
  Reply,
  StreamMessage,
  WebServer,
} from '@robustmq/mqtt-broker';
import type { RunningBroker } from '@robustmq/mqtt-broker/internal';
import { checkedMessage, WIRE_LIMITS, WorkerSet } from '@robustmq/mqtt-broker/internal';
import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { onAbort } from '@robustmq/stdx/on-abort';
import { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';
import { ClusterError, check } from './errors.js';

/** A rejoin takes seconds, unless the node is still partitioned. */
const REJOIN_TIMEOUT_MS = 30_000;
const WAITING_MAX = 10_000;

/** Adds something to an instance, and returns a function that removes it. */
type Binding = (broker: RunningBroker) => () => void;

interface Instance {
  readonly broker: RunningBroker;
  readonly stopped: AbortSignal;
  /** Rejects the calls in flight. */
  readonly pending: Set<(error: ClusterError) => void>;
}

export class RejoiningBroker {
  readonly workers: WorkerSet;
  readonly #clock: Clock;
  readonly #failures: RateLimitedLog;
  readonly #closed: AbortSignal;
  /** Each binding, with the function that removes it from the latest instance. */
  readonly #bindings = new Map<Binding, (() => void) | undefined>();
  /** Called in order when an instance serves or the broker closes. */
  readonly #waiting = new Set<() => void>();
  #options: BrokerOptions;
  #latest: RunningBroker | undefined;
  #serving: Instance | undefined;

  constructor(
    options: BrokerOptions,
    { clock, logger, closed }: { readonly clock: Clock; readonly logger: Logger; readonly closed: AbortSignal },
  ) {
    this.#options = options;
    this.#clock = clock;
    this.#failures = new RateLimitedLog(clock, logger, { level: 'error' });
    this.#closed = closed;
    this.workers = new WorkerSet({ clock, logger, withHost: (act) => this.call(({ workerHost }) => act(workerHost)) });
    onAbort(closed, () => this.#wake());
  }

  /** The options of the next instance. */
  get options(): BrokerOptions {
    return this.#options;
  }

  /** The instance that served last. It is closed during a rejoin. */
  get latest(): RunningBroker {
    assert(this.#latest !== undefined, 'an instance has served before the application gets its broker');
    return this.#latest;
  }

  get isServing(): boolean {
    return this.#serving !== undefined && !this.#closed.aborted;
  }

  /** Binds a new instance before it accepts clients, so that subscribers see their first messages. */
  prepare(broker: RunningBroker): void {
    for (const [bind, unbind] of this.#bindings) {
      unbind?.();
      this.#bindings.set(bind, undefined);
    }
    this.#bindMissing(broker);
  }

  onServing(broker: RunningBroker, stopped: AbortSignal): void {
    const instance: Instance = { broker, stopped, pending: new Set() };
    this.#latest = broker;
    this.#serving = instance;
    // A listener on port 0 keeps the port that it was assigned.
    const listeners = (this.#options.listeners ?? []).map((listener, i) => ({
      ...listener,
      port: broker.addresses[i]?.port ?? 0,
    }));
    this.#options = { ...this.#options, listeners };
    onAbort(stopped, () => {
      this.#serving = undefined;
      broker.workerHost.close();
      const error = new ClusterError(
        'OUTCOME_UNKNOWN',
        'this node left the cluster during the call, which may have taken effect',
      );
      for (const reject of instance.pending) reject(error);
    });
    if (stopped.aborted) return;
    this.#bindMissing(broker);
    this.#wake();
  }

  publish(message: ApplicationMessage): Promise<void> {
    const mustWait = this.#serving === undefined && !this.#closed.aborted;
    const published = mustWait ? this.#publishCopy(message) : this.call((broker) => broker.publish(message));
    published.catch((error: unknown) => this.#failures.log({ error: errorMessage(error) }, 'publish() failed'));
    return published;
  }

  /** The caller may reuse its message while the call waits for an instance. */
  async #publishCopy(message: ApplicationMessage): Promise<void> {
    const copy = checkedMessage(message, WIRE_LIMITS);
    await this.call((broker) => broker.publish(copy));
  }

  request(...args: Parameters<RunningBroker['request']>): Promise<Reply> {
    return this.#callNow((broker) => broker.request(...args));
  }

  reply(...args: Parameters<RunningBroker['reply']>): Promise<void> {
    const replied = this.#callNow((broker) => broker.reply(...args));
    replied.catch((error: unknown) => this.#failures.log({ error: errorMessage(error) }, 'reply() failed'));
    return replied;
  }

  /** A rejoin can take longer than a requester waits. */
  #callNow<Result>(work: (broker: RunningBroker) => Promise<Result>): Promise<Result> {
    if (this.#serving !== undefined || this.#closed.aborted) return this.call(work);
    return Promise.reject(
      new ClusterError('UNAVAILABLE', 'this node is rejoining its cluster: health() gives the reason'),
    );
  }

  subscribe(...args: Parameters<RunningBroker['subscribe']>): () => void {
    check.string('topicFilter', args[0]);
    check.function('listener', args[1]);
    return this.#bind((broker) => broker.subscribe(...args));
  }

  attachWebSocket(server: WebServer, options?: AttachOptions): () => void {
    if (!this.isServing) check.object('server', server, ['on', 'address']);
    return this.#bind((broker) => broker.attachWebSocket(server, options));
  }

  async reconfigure(changes: Parameters<RunningBroker['reconfigure']>[0]): Promise<void> {
    await this.call((broker) => broker.reconfigure(changes));
    if (changes.quotas !== undefined) this.#options = { ...this.#options, quotas: structuredClone(changes.quotas) };
    if (!('rules' in changes)) return;
    const { auth, limits, engine } = this.#options;
    // A broker ignores changes of these limits, and so must its successor.
    const isFixed = ([name]: [string, unknown]) =>
      ['connectionsMax', 'packetBytesMax', 'connectPacketBytesMax'].includes(name);
    const merged = [
      ...Object.entries(changes.limits ?? {}).filter((limit) => !isFixed(limit)),
      ...Object.entries(limits ?? {}).filter(isFixed),
    ];
    this.#options = {
      ...this.#options,
      auth: { ...auth, acl: { ...auth?.acl, rules: [...changes.rules] } },
      limits: Object.fromEntries(merged),
      ...(changes.queues && { engine: { ...engine, queues: { ...changes.queues } } }),
    };
  }

  async *consume(topicFilter: string, options: ConsumeOptions = {}): AsyncGenerator<StreamMessage, void, void> {
    const { from: start = 'latest', signal } = check.object('options', options);
    check.signal('signal', signal);
    // To a later instance, `latest` would exclude the messages that were published during the rejoin.
    let resumeFrom = start === 'latest' ? new Date(this.#clock.wallTime()) : start;
    for (let from = this.isServing ? start : resumeFrom; ; from = resumeFrom) {
      while (this.#serving === undefined && !this.#closed.aborted) await this.#nextInstance(signal);
      if (this.#serving === undefined || this.#closed.aborted) return;
      const instance = this.#serving;
      const { broker, stopped } = instance;
      try {
        const messages = broker.consume(topicFilter, { ...options, from });
        while (!stopped.aborted) {
          const { done, value: message } = await unlessStopped(instance, messages.next());
          if (done) break;
          resumeFrom = { position: message.position + 1 };
          yield message;
        }
      } catch (error) {
        if (!stopped.aborted && !this.#closed.aborted) throw error;
      }
      if (!stopped.aborted) return;
    }
  }

  /** Runs `work` on the serving instance. During a rejoin, calls wait and keep their order. */
  call<Result>(work: (broker: RunningBroker) => Promise<Result>): Promise<Result> {
    return new Promise((resolve, reject) => {
      const run = (): void => {
        if (this.#serving === undefined || this.#closed.aborted) {
          reject(this.#closed.aborted ? closedError() : unavailableError());
          return;
        }
        resolve(unlessStopped(this.#serving, work(this.#serving.broker)));
      };
      if (this.#serving !== undefined || this.#closed.aborted) return run();
      if (this.#waiting.size >= WAITING_MAX)
        throw new ClusterError('OVERLOADED', `${WAITING_MAX} calls are waiting for this node to rejoin: retry later`);
      const wake = (): void => {
        timer.cancel();
        this.#waiting.delete(wake);
        run();
      };
      const timer = this.#clock.setTimer(REJOIN_TIMEOUT_MS, wake);
      this.#waiting.add(wake);
    });
  }

  #nextInstance(signal: AbortSignal | undefined): Promise<void> {
    signal?.throwIfAborted();
    return new Promise((resolve) => {
      const wake = (): void => {
        signal?.removeEventListener('abort', wake);
        this.#waiting.delete(wake);
        resolve();
      };
      signal?.addEventListener('abort', wake);
      this.#waiting.add(wake);
    });
  }

  #wake(): void {
    for (const wake of [...this.#waiting]) wake();
  }

  #bind(binding: Binding): () => void {
    if (this.#closed.aborted) throw closedError();
    this.#bindings.set(binding, this.#serving && binding(this.#serving.broker));
    return () => {
      this.#bindings.get(binding)?.();
      this.#bindings.delete(binding);
    };
  }

  #bindMissing(broker: RunningBroker): void {
    for (const [bind, unbind] of this.#bindings) {
      try {
        if (unbind === undefined) this.#bindings.set(bind, bind(broker));
      } catch (error) {
        this.#failures.log({ error: errorMessage(error) }, 'subscribe() or attachWebSocket() failed after a rejoin');
      }
    }
  }
}

/** Rejects when the instance stops, because its reads and writes may then never finish. */
function unlessStopped<Result>({ pending }: Instance, work: Promise<Result>): Promise<Result> {
  return new Promise((resolve, reject) => {
    pending.add(reject);
    void work.then(resolve, reject).then(() => pending.delete(reject));
  });
}

export const closedError = (): ClusterError => new ClusterError('CLOSED', 'the broker is closed');

const unavailableError = (): ClusterError =>
  new ClusterError(
    'UNAVAILABLE',
    `this node has not rejoined its cluster within ${REJOIN_TIMEOUT_MS / 1000} s: health() gives the reason`,
  );
