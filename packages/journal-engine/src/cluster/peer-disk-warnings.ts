import type { Logger } from '@robustmq/stdx/logger';
import type { NodeView } from '../model/replica-placement.js';

/** Logs when a peer stops accepting records because its disks are full or hung, and when it recovers. */
export class PeerDiskWarnings {
  readonly #node: number;
  readonly #logger: Logger;
  readonly #full = new Set<number>();

  constructor(node: number, logger: Logger) {
    this.#node = node;
    this.#logger = logger;
  }

  update(views: readonly NodeView[]): void {
    const live = views.filter(({ replica, standing }) => standing === 'live' && replica.node !== this.#node);
    for (const node of new Set(live.map(({ replica }) => replica.node))) {
      const isFull = live.every(({ replica, full }) => replica.node !== node || full);
      if (isFull === this.#full.has(node)) continue;
      if (isFull) {
        this.#full.add(node);
        const hangs = live.some((view) => view.replica.node === node && view.hangs);
        const what = hangs
          ? 'the disk of a peer is hung or was hung recently: other nodes'
          : 'the disk of a peer is full: nodes with free space';
        this.#logger.warn({ node }, `${what} take over its writes`);
      } else {
        this.#full.delete(node);
        this.#logger.info({ node }, 'a peer whose disk was full or hung accepts records again');
      }
    }
  }
}
