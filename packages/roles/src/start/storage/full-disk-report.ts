// Adds the queues that hold the space to the health check of a full storage, and logs them once per incident.

import type { CheckResult } from '@robustmq/node-runtime';
import {
  describeBacklogs,
  describeDeadLetterSpace,
  mayNameClients,
  reportBacklogs,
} from '../../node/backlog-report.js';
import type { Node } from '../../node/node.js';

export const FULL_DISK_POLL_MS = 5_000;

export class FullDiskReport {
  readonly #node: Node;
  readonly #isFull: () => boolean;
  /** Describes the largest and the oldest backlog, and the dead letters. Empty while the storage has space. */
  #text = '';
  #isLogged = false;
  #nextRefreshMs = Number.NEGATIVE_INFINITY;

  constructor(node: Node, isFull: () => boolean) {
    this.#node = node;
    this.#isFull = isFull;
  }

  /** Updates the report in the background, so that a health check never waits for other nodes. */
  refresh(): void {
    const { clock, log } = this.#node;
    if (!this.#isFull()) {
      this.#text = '';
      this.#isLogged = false;
    } else if (clock.now() >= this.#nextRefreshMs) {
      this.#nextRefreshMs = clock.now() + FULL_DISK_POLL_MS;
      void reportBacklogs(this.#node, FULL_DISK_POLL_MS).then((report) => {
        this.#text = [...describeBacklogs(report.items), ...describeDeadLetterSpace(report)]
          .map(({ text, command }) => `${text} \`${command}\``)
          .join('. ');
        if (this.#text === '' || this.#isLogged) return;
        this.#isLogged = true;
        log.warn(`the storage rejects new messages. ${this.#text}`);
      });
    }
  }

  appendTo(result: CheckResult): CheckResult {
    this.refresh();
    if (this.#text === '') return result;
    const text = mayNameClients(this.#node.config, 'health')
      ? this.#text
      : 'The log names the largest and the oldest backlog';
    if (!result.ok) return { ...result, reason: `${result.reason}. ${text}` };
    return result.detail === undefined ? result : { ...result, detail: `${result.detail}. ${text}` };
  }
}
