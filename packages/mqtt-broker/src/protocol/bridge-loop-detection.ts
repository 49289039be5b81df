import type { Properties } from './packets.js';

/**
 * The user property that carries a cluster id. A message has one for each cluster it has passed through. A bridge sends
 * its own cluster id in CONNECT, and the broker returns its id in CONNACK.
 */
export const BRIDGE_PATH = 'bridge-path';

/** The user property that names the message to which a path belongs (bridges/src/mqtt/bridge-path.ts). */
export const BRIDGE_CHECK = 'bridge-check';

export type UserProperty = readonly [name: string, value: string];

/** A message that is derived from another has passed no bridge yet. */
export const withoutBridgePath = (userProperties: readonly UserProperty[]): UserProperty[] =>
  userProperties.filter(([name]) => name !== BRIDGE_PATH && name !== BRIDGE_CHECK);

/** Returns the cluster id in a CONNECT or CONNACK, if there is one. */
export const clusterNamedIn = (properties: Properties | undefined): string | undefined =>
  properties?.userProperties?.find(([name]) => name === BRIDGE_PATH)?.[1];
