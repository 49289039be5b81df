import type { FeedHint } from '@robustmq/storage-adapter';
import type { PeerConnection } from '../../cluster/peer-connection.js';

/**
 * Tells storage which messages of an append each peer needs. `readers` lists, for each message, the peers with a
 * matching persistent subscription or feed pattern. A peer without a hint gets all messages.
 */
export function feedHintsFor(
  readers: readonly (Iterable<PeerConnection> | undefined)[],
  filterVersions: ReadonlyMap<PeerConnection, number>,
): FeedHint[] {
  const hints = new Map<PeerConnection, FeedHint & { readonly needed: number[] }>();
  for (const [peer, version] of filterVersions) hints.set(peer, { listener: peer.epoch, version, needed: [] });
  for (let i = 0; i < readers.length; i++) for (const peer of readers[i] ?? []) hints.get(peer)?.needed.push(i);
  return [...hints.values()].filter(({ needed }) => needed.length < readers.length);
}
