// One connection to another broker, from its first byte to its end: the other side lets the bridge in, then this broker
// does, then both have the subscriptions of the configuration, and messages pass until one of the two connections ends.

import { clusterNamedIn, ReasonCode } from '@robustmq/mqtt-broker/client';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { BridgeError } from '../errors.js';
import { isStray, type Queue } from '../link/bridge-queue.js';
import type { ClientConnection } from '../link/client-connection.js';
import { ASKED_FOR, clientIdOf, connectToOwnSession, type OwnBroker, subscribeHere } from '../link/own-session.js';
import type { Dial } from './dial.js';
import { type Line, type LineOptions, openLine } from './open-line.js';
import { needsPublishedAt, Relay, type RelayDeps, type RelayOptions } from './relay.js';
import { sayConnected, sayLeaving } from './state-topic.js';

export type MqttSessionOptions = LineOptions & RelayOptions & { readonly queue: Queue };

export interface MqttSessionDeps extends Omit<RelayDeps, 'onHeld'> {
  readonly broker: OwnBroker;
  readonly dial: Dial;
}

/** Where messages are under way and none was acknowledged for so long, the connection is made again. */
const STUCK_MS = 60_000;

export class MqttSession {
  readonly #options: MqttSessionOptions;
  readonly #deps: MqttSessionDeps;
  readonly #connections: ClientConnection[] = [];
  #relay: Relay | undefined;
  /** What comes before both sides have their subscriptions: no more than may be under way. */
  #early: ((relay: Relay) => void)[] = [];
  #closedBecause: BridgeError | undefined;
  #beforeEnd: () => void = () => {};
  #onEnd: ((why: BridgeError) => void) | undefined;

  private constructor(options: MqttSessionOptions, deps: MqttSessionDeps) {
    this.#options = options;
    this.#deps = deps;
  }

  /** Messages pass when it resolves. Errors: UNREACHED, REFUSED, INVALID_URL. */
  static async open(options: MqttSessionOptions, deps: MqttSessionDeps, signal: AbortSignal): Promise<MqttSession> {
    const session = new MqttSession(options, deps);
    const onAbort = () => session.close('the bridge ends');
    signal.addEventListener('abort', onAbort, { once: true });
    try {
      await session.#open();
    } catch (error) {
      session.close(errorMessage(error));
      throw error;
    } finally {
      signal.removeEventListener('abort', onAbort);
    }
    if (signal.aborted) onAbort();
    return session;
  }

  /** Resolves with the reason when the session has ended. */
  get ended(): Promise<BridgeError> {
    return new Promise((resolve) => {
      if (this.#closedBecause === undefined) this.#onEnd = resolve;
      else resolve(this.#closedBecause);
    });
  }

  get isWaiting(): boolean {
    return this.#relay?.oldest !== undefined;
  }

  close(why: string): void {
    this.#end(new BridgeError('UNREACHED', why));
  }

  async #open(): Promise<void> {
    const { queue, preset } = this.#options;
    const line = await this.#openLine();
    const { properties: { receiveMaximum = preset.window } = {} } = line.connack;
    const window = Math.min(receiveMaximum, preset.window);
    const link = await connectToOwnSession(
      { name: queue.name, window, publishedAt: needsPublishedAt(this.#options) },
      {
        ...this.#deps,
        events: {
          onPublish: (packet) => {
            if (!isStray(queue, packet)) this.#pass((relay) => relay.send(packet));
          },
          onPuback: (packetId, reasonCode) => this.#pass((relay) => relay.onKept(packetId, reasonCode)),
          onClosed: (why) => this.#end(why),
        },
      },
    );
    this.#add(link);
    await this.#subscribeThere(link, line.connection);
    this.#begin(link, line);
  }

  async #subscribeThere(link: ClientConnection, line: ClientConnection): Promise<void> {
    const { queue, in: wanted } = this.#options;
    const all = (await this.#deps.broker.insight.bridges.subscriptionsOf(clientIdOf(queue.name))) ?? [];
    const asked = all.flatMap(({ filter }) => (filter.startsWith(ASKED_FOR) ? filter.slice(ASKED_FOR.length) : []));
    for (const filter of wanted.filters)
      if (!asked.includes(filter)) await subscribeHere(link, { topicFilter: `${ASKED_FOR}${filter}` });
    await subscribe(line, wanted.filters);
    const left = asked.filter((filter) => !wanted.filters.includes(filter));
    if (left.length === 0) return;
    await line.unsubscribe(left);
    await link.unsubscribe(left.map((filter) => `${ASKED_FOR}${filter}`));
  }

  async #openLine(): Promise<Line> {
    const line = await openLine(this.#options, {
      ...this.#deps,
      events: {
        onPublish: (packet) => this.#pass((relay) => relay.receive(packet)),
        onPuback: (packetId, reasonCode) => this.#pass((relay) => relay.onAnswer(packetId, reasonCode)),
        onClosed: (why) => {
          if (this.#closedBecause === undefined) this.#relay?.onLineClosed();
          this.#end(why);
        },
      },
    });
    this.#add(line.connection);
    return line;
  }

  #add(connection: ClientConnection): void {
    this.#connections.push(connection);
    if (this.#closedBecause === undefined) return;
    connection.close(this.#closedBecause.message);
    throw this.#closedBecause;
  }

  #begin(link: ClientConnection, { connection: line, connack: { properties = {} } }: Line): void {
    const terms = {
      maximumPacketSize: Math.min(
        properties.maximumPacketSize ?? Number.POSITIVE_INFINITY,
        this.#options.preset.messageBytesMax,
      ),
      maximumQoS: properties.maximumQoS ?? 2,
      takesRetained: properties.retainAvailable !== 0,
      clusterId: clusterNamedIn(properties),
    } as const;
    const onHeld = (why: string) => this.#end(new BridgeError('REFUSED', why));
    const relay = new Relay(this.#options, { link, line, terms }, { ...this.#deps, onHeld });
    this.#relay = relay;
    const { clientId, keepAliveSeconds, notify } = this.#options;
    line.keepAlive(properties.serverKeepAlive ?? keepAliveSeconds);
    if (notify) {
      sayConnected(line, clientId, this.#deps.clock);
      this.#beforeEnd = () => sayLeaving(line, clientId);
    }
    const early = this.#early;
    this.#early = [];
    for (const work of early) work(relay);
    this.#watch(relay);
  }

  #pass(work: (relay: Relay) => void): void {
    if (this.#relay === undefined) this.#early.push(work);
    else if (this.#closedBecause === undefined) work(this.#relay);
  }

  #watch(relay: Relay): void {
    const { oldest } = relay;
    this.#deps.clock.setTimer(STUCK_MS, () => {
      if (this.#closedBecause !== undefined) return;
      if (oldest !== undefined && relay.oldest === oldest)
        this.close(`the other side has not acknowledged a message for ${STUCK_MS / 1000} seconds`);
      else this.#watch(relay);
    });
  }

  #end(why: BridgeError): void {
    if (this.#closedBecause !== undefined) return;
    this.#closedBecause = why;
    this.#relay?.finish();
    this.#beforeEnd();
    for (const connection of this.#connections) connection.close(why.message);
    this.#onEnd?.(why);
  }
}

async function subscribe(line: ClientConnection, filters: readonly string[]): Promise<void> {
  for (const topicFilter of filters) {
    const [code = ReasonCode.unspecifiedError] = await line.subscribe([
      { topicFilter, qos: 1, noLocal: true, retainAsPublished: true, retainHandling: 1 },
    ]);
    if (code < ReasonCode.unspecifiedError) continue;
    const why = `the other side refuses the subscription to ${topicFilter} (0x${code.toString(16)})`;
    throw new BridgeError('REFUSED', why);
  }
}
