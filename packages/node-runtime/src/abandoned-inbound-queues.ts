// A remote broker queues a bridge's inbound messages under the bridge's client id. A bridge that continues under another
// id never fetches them, so such a change deletes messages. Pure.

import type { Config } from './config/load-config.js';

type Bridge = Config['bridges'][string];

/** The default client id is the cluster's id and the bridge's name. The configuration does not have the former. */
const CLUSTER_ID = /^[0-9a-f]{8}-/;

function hasSameId([name, bridge]: readonly [string, Bridge], [otherName, other]: readonly [string, Bridge]): boolean {
  if ((bridge.client_id === undefined) === (other.client_id === undefined))
    return (bridge.client_id ?? name) === (other.client_id ?? otherName);
  const [given = '', named] = bridge.client_id === undefined ? [other.client_id, name] : [bridge.client_id, otherName];
  return CLUSTER_ID.test(given) && given.replace(CLUSTER_ID, '') === named;
}

const shares = (one: readonly string[], other: readonly string[]): boolean => one.some((item) => other.includes(item));

/** Returns the keys of such changes: a bridge's `client_id`, or the old and the new table of a renamed bridge. */
export function abandonedInboundQueues({ bridges: before }: Config, { bridges: after }: Config): string[] {
  const added = Object.entries(after).filter(([name]) => !Object.hasOwn(before, name));
  const keys = Object.entries(before).flatMap(([name, old]) => {
    if (old.in.length === 0 || old.clean_session) return [];
    if (Object.entries(after).some((next) => hasSameId([name, old], next))) return [];
    if (Object.hasOwn(after, name)) return `bridges.${name}.client_id`;
    const successors = added.filter(([, next]) => shares(next.url, old.url) || shares(next.in, old.in));
    return successors.length === 0 ? [] : [name, ...successors.map(([next]) => next)].map((one) => `bridges.${one}`);
  });
  return [...new Set(keys)];
}
