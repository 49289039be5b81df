// One session between the local and a remote MQTT broker. It connects to the remote broker, then to the local broker,
// sets up the configured subscriptions on both, and relays messages until either connection closes.

import { clusterNamedIn, type PublishPacket } from '@robustmq/mqtt-broker/client';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { ClientConnection } from '../client/client-connection.js';
import { whyNever } from '../contract/cloud-presets.js';
import type { QueueRecords } from '../contract/queue-records.js';
import { BridgeError } from '../errors.js';
import { isStray, type Queue } from '../queue/bridge-queue.js';
import { clientIdOf, connectToOwnSession, type OwnBroker } from '../queue/local-session.js';
import { type Line, type LineOptions, openLine } from './connect-remote.js';
import type { Dial } from './dial.js';
import { needsPublishedAt, Relay, type RelayDeps, type RelayOptions } from './relay.js';
import { RemoteSubscriptions } from './remote-subscriptions.js';
import { NOTHING_SYNCED, type RetainedHistory, RetainedSync } from './retained-sync.js';
import { sayConnected, sayLeaving } from './state-topic.js';

export type MqttSessionOptions = LineOptions & RelayOptions & { readonly queue: Queue };

export interface MqttSessionDeps extends Omit<RelayDeps, 'onHeld'> {
  readonly broker: OwnBroker;
  readonly records: QueueRecords;
  readonly history: RelayDeps['history'] & { readonly retained: RetainedHistory };
  readonly dial: Dial;
}

/** The session reconnects if messages are in flight and none is acknowledged for this long. */
const STUCK_MS = 60_000;

export class MqttSession {
  readonly #options: MqttSessionOptions;
  readonly #deps: MqttSessionDeps;
  readonly #connections: ClientConnection[] = [];
  readonly #stop = new AbortController();
  #relay: Relay | undefined;
  #remote: RemoteSubscriptions | undefined;
  #sync: RetainedSync | undefined;
  /** Events that arrive before both sides are subscribed, bounded by the in-flight windows. */
  #early: ((relay: Relay) => void)[] = [];
  #closedBecause: BridgeError | undefined;
  #beforeEnd: () => void = () => {};
  #onEnd: ((why: BridgeError) => void) | undefined;

  private constructor(options: MqttSessionOptions, deps: MqttSessionDeps) {
    this.#options = options;
    this.#deps = deps;
  }

  /** Resolves when messages are being relayed. Errors: UNREACHED, REFUSED, INVALID_URL. */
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
    const { queue, preset, username, in: wanted } = this.#options;
    const never = whyNever(preset, { username, filters: wanted.filters });
    if (never !== undefined) throw new BridgeError('REFUSED', never);
    const line = await this.#openLine();
    const { properties: { receiveMaximum = preset.window } = {} } = line.connack;
    const window = Math.min(receiveMaximum, preset.window);
    const link = await connectToOwnSession(
      { name: queue.name, window, publishedAt: needsPublishedAt(this.#options) },
      {
        ...this.#deps,
        events: {
          onPublish: (packet) => {
            if (!isStray(queue, packet)) this.#pass((relay) => this.#send(relay, packet));
          },
          onPuback: (packetId, reasonCode) => this.#pass((relay) => relay.onKept(packetId, reasonCode)),
          onClosed: (why) => this.#end(why),
        },
      },
    );
    this.#add(link);
    const here = (await this.#deps.broker.insight.bridges.subscriptionsOf(clientIdOf(queue.name))) ?? [];
    const filters = here.map(({ filter }) => filter);
    const remote = new RemoteSubscriptions({ link, line: line.connection }, wanted.filters, filters);
    this.#remote = remote;
    await remote.open(line.connack);
    await (clusterNamedIn(line.connack.properties) === undefined ? remote.unsubscribe() : remote.retire());
    const relay = this.#newRelay(link, line);
    this.#followUp(relay, remote, line).catch((error: unknown) =>
      this.#end(error instanceof BridgeError ? error : new BridgeError('UNREACHED', errorMessage(error))),
    );
    this.#begin(relay, line);
  }

  /** Sends local retained messages before resubscribing, so that the retained messages sent back are up to date. */
  async #followUp(relay: Relay, remote: RemoteSubscriptions, { connection: line, connack }: Line): Promise<void> {
    const { name, queue } = this.#options;
    const { clock, broker, records, history } = this.#deps;
    const { signal } = this.#stop;
    if (queue.name !== name)
      history.retained.record = NOTHING_SYNCED; // an assigned queue has stale states
    else if (queue.active.length > 0) {
      const deps = { clock, records, line, signal, sessions: broker.insight.bridges, history: history.retained };
      this.#sync = new RetainedSync(
        name,
        queue.active.map(({ filter }) => filter),
        deps,
      );
      await this.#sync.catchUp(relay, connack);
      void this.#sync.follow();
    }
    await remote.refresh();
    await remote.untilDrained(clock, signal);
    await remote.end();
  }

  async #openLine(): Promise<Line> {
    const line = await openLine(this.#options, {
      ...this.#deps,
      events: {
        onPublish: (packet) => this.#pass((relay) => this.#receive(relay, packet)),
        onUnreadable: (packet) => this.#pass((relay) => relay.skip(packet)),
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

  #send(relay: Relay, packet: PublishPacket): void {
    if (packet.retain) this.#sync?.note(packet, 'out');
    relay.send(packet);
  }

  #receive(relay: Relay, packet: PublishPacket): void {
    if (packet.retain) this.#sync?.note(packet, 'in');
    relay.receive(packet, { isBacklog: this.#remote?.isBacklog(packet) === true });
  }

  #add(connection: ClientConnection): void {
    this.#connections.push(connection);
    if (this.#closedBecause === undefined) return;
    connection.close(this.#closedBecause.message);
    throw this.#closedBecause;
  }

  #newRelay(link: ClientConnection, { connection: line, connack: { properties = {} } }: Line): Relay {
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
    return new Relay(this.#options, { link, line, terms }, { ...this.#deps, onHeld });
  }

  #begin(relay: Relay, { connection: line, connack: { properties = {} } }: Line): void {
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
    this.#stop.abort();
    this.#relay?.finish();
    this.#beforeEnd();
    for (const connection of this.#connections) connection.close(why.message);
    this.#onEnd?.(why);
  }
}
