import type { SimWorld } from '@robustmq/meta-raft/testing';
import type { Prng } from '@robustmq/stdx/prng';
import { type ShardId, StorageError } from '@robustmq/storage-adapter';
import type { JournalInstance, SimJournalNode } from './sim-journal-node.js';

export interface SimCallDeps {
  readonly world: SimWorld;
  readonly prng: Prng;
  readonly violated: (error: unknown) => void;
}

/** `silence`: the call timed out, and may have been executed or may be executed later. */
export type SimAnswer<T> =
  | { readonly kind: 'answer'; readonly value: T }
  | { readonly kind: 'error'; readonly error: StorageError }
  | { readonly kind: 'silence' };

const CALL_TIMEOUT_MS = 3_000;

/** Calls a node over the simulated network. The instance that is running on arrival handles the call. */
export function callNode<T>(
  node: SimJournalNode,
  act: (life: JournalInstance) => Promise<T>,
  { world, prng, violated }: SimCallDeps,
): Promise<SimAnswer<T>> {
  const hopMs = () => 0.1 - Math.log(1 - prng.next()) * 0.5;
  return new Promise((resolve) => {
    world.schedule(CALL_TIMEOUT_MS, { source: 'script', fire: () => resolve({ kind: 'silence' }) });
    const fire = () => {
      const life = node.running;
      if (!life) return;
      const { host } = node;
      act(life).then(
        (value) => world.schedule(hopMs(), { source: 'wire', fire: () => resolve({ kind: 'answer', value }) }),
        (error: unknown) => {
          if (!(error instanceof StorageError)) {
            if (host.life === node.host.life && node.running === life) violated(error);
            return;
          }
          world.schedule(hopMs(), { source: 'wire', fire: () => resolve({ kind: 'error', error }) });
        },
      );
    };
    world.schedule(hopMs(), { host: node.host, life: 'any', source: 'wire', fire });
  });
}

/** Returns the node with the shard's newest epoch, standing in for a client's writer lookup. */
export function writerOf(shard: ShardId, nodes: readonly SimJournalNode[]): SimJournalNode | undefined {
  const epochOf = ({ running }: SimJournalNode) => running?.engine.shards.find(shard)?.log.active.epoch ?? 0;
  return [...nodes].sort((a, b) => epochOf(b) - epochOf(a)).find((node) => epochOf(node) > 0);
}
