// A resent dead letter stays in its stream. The record of its bridge's queue says up to where they were resent.

import { INBOUND_REASON_PREFIX } from '@robustmq/mqtt-broker/client/internal';
import { BridgeMetadataStore } from '@robustmq/roles';
import type { PeerMessage } from '../peer-queries/inspection-query-schemas.js';
import type { Context } from './operation.js';

type Stored = PeerMessage & { readonly offset: number };

/** Any client may publish under `$refused/`, with any name. */
const BRIDGES_MAX = 16;

const bridgeOf = ({ topic }: Stored): string | undefined => /^\$refused\/([^/$]{1,256})\//.exec(topic)?.[1];

/** Returns a test for the messages that a bridge has resent. A stream stays readable without the metadata. */
export async function resentAmong(
  messages: readonly Stored[],
  { meta }: Context<'metadata'>,
): Promise<(message: Stored) => boolean> {
  const names = [...new Set(messages.flatMap((message) => bridgeOf(message) ?? []))].slice(0, BRIDGES_MAX);
  const read = async (name: string) => [name, (await new BridgeMetadataStore(await meta()).get(name))?.resent] as const;
  const checkpoints = new Map(await Promise.all(names.map(read)).catch(() => []));
  return (message) => {
    const { offset, atMs, properties } = message;
    const { next = 0, last, skipped = [] } = checkpoints.get(bridgeOf(message) ?? '') ?? {};
    // The time rules out a later stream, whose offsets start again.
    if (last === undefined || offset >= next || atMs > last.publishedAtMs) return false;
    if (properties?.['reason']?.startsWith(INBOUND_REASON_PREFIX)) return false;
    return !skipped.some(({ from, until }) => from <= offset && offset < until);
  };
}
