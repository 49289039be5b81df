// Reports the connections of this broker to the presence log. A connection never waits for that.

import { ChurnMap } from '@robustmq/stdx/churn-map';
import type { Clock } from '@robustmq/stdx/clock';
import { nextTurn } from '@robustmq/stdx/pause';
import { clientKind } from '../../access/client-kinds.js';
import type { ClusterFacade } from '../../cluster/cluster-facade.js';
import type { RetainedStore } from '../retained/store/retained-store.js';
import {
  type ConnectionEnd,
  offlineReason,
  type PresenceEvent,
  presenceTopic,
  retainedEvent,
} from './presence-event.js';
import type { Batch, PresenceLog } from './presence-log.js';

export interface PresenceReporterDeps {
  readonly clock: Clock;
  readonly cluster: Pick<ClusterFacade, 'node' | 'epoch' | 'tickets' | 'mayAct'>;
  readonly retained: Pick<RetainedStore, 'get'>;
  readonly log: PresenceLog;
  readonly onOverflow: () => void;
}

interface ReportedConnection {
  readonly clientId: string;
  readonly sinceMs: number;
  number: number;
  /** The batch of its `online` event. Undefined if the log was full. */
  batch: Batch | undefined;
}

/** Entries checked per event-loop iteration. */
export const SLICE = 512;

export class PresenceReporter {
  readonly #deps: PresenceReporterDeps;
  readonly #connections = new ChurnMap<string, ReportedConnection>();

  constructor(deps: PresenceReporterDeps) {
    this.#deps = deps;
  }

  connected(clientId: string): void {
    if (!clientKind(clientId).hasPresence) return;
    const { clock, retained } = this.#deps;
    const number = this.#numberAfter(retainedEvent(retained.get(presenceTopic(clientId))));
    const connection = { clientId, number, sinceMs: clock.wallTime(), batch: undefined };
    this.#connections.set(clientId, connection);
    this.#report(connection);
  }

  /** The end of a reported connection is queued even if the log is full. The connection limit bounds these events. */
  disconnected(clientId: string, end: ConnectionEnd): void {
    const connection = this.#connections.get(clientId);
    this.#connections.delete(clientId);
    if (connection?.batch !== undefined) this.reportOffline(this.#eventOf(connection), offlineReason(end));
  }

  reportOffline(online: PresenceEvent, reason: string): void {
    const { log, clock } = this.#deps;
    log.append({ ...online, state: 'offline', reason, time: new Date(clock.wallTime()).toISOString() });
  }

  /**
   * Returns whether the event's connection may still be open. An earlier process may have had this broker's epoch: a
   * standalone broker always has the same one, and a restore can reset the counter.
   */
  mayBeOpen({ state, clientId, connection, brokerEpoch }: PresenceEvent): boolean {
    const { cluster } = this.#deps;
    if (state === 'offline') return false;
    if (brokerEpoch !== cluster.epoch) return cluster.mayAct(brokerEpoch);
    return this.#connections.get(clientId)?.number === connection;
  }

  /**
   * Reports each connection again whose retained message is missing or wrong, although the log is published up to
   * `publishedTo`. Returns the number of connections.
   */
  async repair(publishedTo: number): Promise<number> {
    const connections = [...this.#connections.values()];
    for (const [i, connection] of connections.entries()) {
      if (i % SLICE === 0) await nextTurn(this.#deps.clock);
      const isOpen = this.#connections.get(connection.clientId) === connection;
      if (isOpen && (connection.batch?.end ?? 0) <= publishedTo) this.#repair(connection);
    }
    return connections.length;
  }

  #repair(connection: ReportedConnection): void {
    const { retained, log } = this.#deps;
    if (log.isFull) return;
    const topicName = presenceTopic(connection.clientId);
    const current = retainedEvent(retained.get(topicName));
    if (current !== undefined && current.connection >= connection.number) {
      if (this.mayBeOpen(current)) return;
      // The higher number came from a broker that this one could not reach, or whose clock was ahead when it crashed.
      connection.number = this.#numberAfter(current);
    }
    this.#report(connection);
  }

  #report(connection: ReportedConnection): void {
    const { log, onOverflow } = this.#deps;
    if (log.isFull) onOverflow();
    else connection.batch = log.append(this.#eventOf(connection));
  }

  /** The peers pass on `tickets.highest` before each CONNACK, so the order does not depend on their clocks. */
  #numberAfter(previous: PresenceEvent | undefined): number {
    const { tickets } = this.#deps.cluster;
    tickets.highest = Math.max(tickets.highest, previous?.connection ?? 0) + 1;
    return tickets.highest;
  }

  #eventOf({ clientId, number: connection, sinceMs }: ReportedConnection): PresenceEvent {
    const { node, epoch: brokerEpoch } = this.#deps.cluster;
    const time = new Date(sinceMs).toISOString();
    return { clientId, state: 'online', reason: 'connected', time, connection, node, brokerEpoch };
  }
}
