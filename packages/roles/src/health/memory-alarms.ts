// Shares memory pressure between nodes. Every metadata node holds all sessions, and every broker all filters and
// retained messages, so all brokers refuse new state while one of them is low on memory.
//
//   memory-alarms/<node>    empty
//
// The key has no lease, because a node that has crashed must be able to restart with the cluster's state. It is ignored
// once the node is stopped gracefully or forgotten.

import type { MetaClient } from '@robustmq/meta-raft/client';
import type { MemoryPressure } from '@robustmq/mqtt-broker';
import type { Health } from '@robustmq/node-runtime';
import { nodeList } from '@robustmq/stdx/internal/wording';
import type { Logger } from '@robustmq/stdx/logger';
import { keyOf } from '../node-table/node-keys.js';
import type { NodeRow } from '../node-table/node-rows.js';

interface MemoryAlarmsDeps {
  readonly nodeId: number;
  readonly meta: MetaClient;
  readonly log: Pick<Logger, 'warn' | 'info'>;
  readonly health: Pick<Health, 'part'>;
  readonly localPressure: () => MemoryPressure;
  /** Whether sessions are still being loaded or adopted. This node's stored alarm is not deleted meanwhile. */
  readonly isLoading: () => boolean;
}

export class MemoryAlarms {
  readonly #deps: MemoryAlarmsDeps;
  /** The nodes that have a stored alarm. */
  #alarmedNodes: readonly number[] = [];
  /** The registration of the health check `memory`, which exists only under pressure. */
  #check: ReturnType<Health['part']> | undefined;

  constructor(deps: MemoryAlarmsDeps) {
    this.#deps = deps;
  }

  /** The pressure that applies to this node's broker. */
  readonly pressure = (): MemoryPressure => {
    const local = this.#deps.localPressure();
    return local === 'normal' && this.#alarmedNodes.length > 0 ? 'high' : local;
  };

  /** Reads the stored alarms from the node table, and logs any change of the pressure. */
  update(rows: readonly NodeRow[]): void {
    this.#alarmedNodes = rows.flatMap(({ id, isLowOnMemory, expectation }) => (isLowOnMemory && expectation ? id : []));
    this.#report();
  }

  /** Stores or deletes this node's alarm, if it has changed. Errors: MetaError. */
  async store(): Promise<void> {
    const { nodeId, meta, localPressure, isLoading } = this.#deps;
    const key = keyOf('isLowOnMemory', nodeId);
    const isLow = localPressure() !== 'normal';
    if (isLow === this.#alarmedNodes.includes(nodeId)) return;
    if (isLow) await meta.put(key, Buffer.alloc(0));
    else if (!isLoading()) await meta.delete({ key });
  }

  #report(): void {
    const { health, log } = this.#deps;
    if (this.pressure() === 'normal') {
      if (this.#check !== undefined) log.info('no node is low on memory: new sessions are accepted again');
      this.#check?.end();
      this.#check = undefined;
    } else if (this.#check === undefined) {
      log.warn(this.#describe());
      this.#check = health.part();
      this.#check.bind('memory', () => ({ ok: true, degraded: true, detail: this.#describe() }));
    }
  }

  #describe(): string {
    const { nodeId, localPressure } = this.#deps;
    const nodes = this.#alarmedNodes.length === 0 ? [nodeId] : this.#alarmedNodes;
    const who = `${nodeList(nodes)} ${nodes.length === 1 ? 'is' : 'are'}`;
    const sessions = localPressure() === 'critical' ? 'sessions' : 'persistent sessions';
    return `${who} low on memory, so new ${sessions}, subscriptions, and retained and delayed messages are refused. Add memory or raise --max-old-space-size, or delete unused sessions and retained messages; see docs/reference/memory.md`;
  }
}
