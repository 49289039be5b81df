// Publishes `$SYS` topics with Mosquitto's names and units (mosquitto(8), Broker status), for tools that monitor a
// broker over MQTT.

import { getHeapStatistics } from 'node:v8';
import { assert } from '@robustmq/stdx/assert';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import type { PeerSysStats, Readings } from '../../cluster/peer-sys-stats.js';
import type { SessionEngine } from '../../engine/contract/engine-contract.js';
import type { BrokerNumbers } from './broker-stats.js';
import { addUp } from './cluster-stats.js';
import { LoadAverages } from './load-averages.js';

type ClusterReadings = Pick<PeerSysStats, 'node' | 'broadcast' | 'byNode'>;

export interface SysTopicsDeps {
  readonly numbers: BrokerNumbers;
  readonly engine: Pick<SessionEngine, 'publish' | 'peerStats'>;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly version: string;
  readonly intervalMs: number;
}

/**
 * Publishes all topics as retained messages at startup, and then only the changed ones at each interval, as Mosquitto
 * does. Three nodes have about 200 topics, and few of them change while clients are idle.
 */
export class SysTopics {
  readonly #deps: SysTopicsDeps;
  readonly #startMs: number;
  readonly #load: LoadAverages;
  /** The last value of each topic. */
  readonly #shown = new Map<string, string>();
  #heapMost = 0;
  #timer: Timer | undefined;
  #state: 'open' | 'closed' = 'open';

  constructor(deps: SysTopicsDeps) {
    this.#deps = deps;
    this.#startMs = deps.clock.now();
    this.#load = new LoadAverages(this.#startMs);
  }

  start(): void {
    if (this.#deps.intervalMs === 0) return;
    assert(this.#timer === undefined, '$SYS publishing must start only once');
    this.#round();
  }

  close(): void {
    this.#state = 'closed';
    this.#timer?.cancel();
  }

  #round(): void {
    if (this.#state === 'closed') return;
    const own = this.#readings();
    const { peerStats } = this.#deps.engine;
    const below = new Map(peerStats === undefined ? [['$SYS/broker', own]] : ofCluster(own, peerStats));
    const topics = new Map<string, string>();
    for (const [prefix, readings] of below)
      for (const [name, value] of Object.entries(readings)) topics.set(`${prefix}/${name}`, String(value));
    for (const [topicName, text] of topics) if (this.#shown.get(topicName) !== text) this.#publish(topicName, text);
    // a node has left
    for (const topicName of this.#shown.keys()) if (!topics.has(topicName)) this.#publish(topicName, '');
    this.#timer = this.#deps.clock.setTimer(this.#deps.intervalMs, () => this.#round());
  }

  #readings(): Readings {
    const { numbers, clock, version } = this.#deps;
    const { counters, flushScheduler } = numbers;
    const engine = numbers.engine();
    const connected = engine.sessionsOnline;
    const offline = engine.sessions - connected;
    const dropped = Object.values(engine.messagesDropped).reduce((sum, count) => sum + count, 0);
    const packetsSent = engine.messagesDelivered + flushScheduler.packetsWritten;
    const stored = engine.retainedMessages + engine.delayedMessages + engine.logMessages;
    const nowMs = clock.now();
    // process.memoryUsage() would throw without /proc.
    const { used_heap_size: heapUsed, external_memory: external } = getHeapStatistics();
    const heap = heapUsed + external;
    this.#heapMost = Math.max(this.#heapMost, heap);
    const load = {
      'messages/received': counters.packetsReceived,
      'messages/sent': packetsSent,
      'publish/received': counters.publishReceived,
      'publish/sent': engine.messagesDelivered,
      'publish/dropped': dropped,
      'bytes/received': counters.bytesReceived,
      'bytes/sent': flushScheduler.bytesWritten,
      sockets: counters.connectionsOpened,
      connections: counters.connectReceived,
    };
    const readings = {
      version: `RobustMQ ${version}`,
      uptime: `${Math.floor((nowMs - this.#startMs) / 1000)} seconds`,
      'clients/connected': connected,
      'clients/active': connected,
      'clients/disconnected': offline,
      'clients/inactive': offline,
      'clients/expired': engine.sessionsExpired,
      'clients/total': engine.sessions,
      'clients/maximum': engine.sessionsOnlinePeak,
      'messages/received': counters.packetsReceived,
      'messages/sent': packetsSent,
      'messages/stored': stored,
      'publish/messages/received': counters.publishReceived,
      'publish/messages/sent': engine.messagesDelivered,
      'publish/messages/dropped': dropped,
      'publish/bytes/received': engine.payloadBytesReceived,
      'publish/bytes/sent': engine.payloadBytesDelivered,
      'bytes/received': counters.bytesReceived,
      'bytes/sent': flushScheduler.bytesWritten,
      'store/messages/count': stored,
      'store/messages/bytes': engine.retainedBytes + engine.delayedBytes + engine.logBytes,
      'subscriptions/count': engine.subscriptions,
      'shared_subscriptions/count': engine.sharedSubscriptions,
      'retained messages/count': engine.retainedMessages,
      'heap/current': heap,
      'heap/maximum': this.#heapMost,
    };
    const averages = Object.entries(this.#load.readings(load, nowMs)).map(([name, value]) => [`load/${name}`, value]);
    return { ...readings, ...Object.fromEntries(averages) };
  }

  /** Publishes a retained value. An empty string deletes the topic. */
  #publish(topicName: string, text: string): void {
    if (text === '') this.#shown.delete(topicName);
    else this.#shown.set(topicName, text);
    const message = { topicName, payload: Buffer.from(text), qos: 0, retain: true } as const;
    this.#deps.engine.publish(message).catch((error: unknown) => {
      this.#shown.delete(topicName); // retried in the next round
      this.#deps.logger.warn({ topicName, error: errorMessage(error) }, 'a $SYS topic could not be published');
    });
  }
}

/**
 * Returns the cluster totals and the statistics of each broker. Every broker publishes all of them, because peers
 * exchange statistics but do not forward `$SYS` messages.
 */
function ofCluster(own: Readings, peerStats: ClusterReadings): readonly (readonly [string, Readings])[] {
  peerStats.broadcast(own);
  const peers = peerStats.byNode();
  const nodes = [...peers, [peerStats.node, own] as const];
  return [
    ['$SYS/broker', addUp(own, peers.values())],
    ...nodes.map(([node, readings]) => [`$SYS/brokers/${node}`, readings] as const),
  ];
}
