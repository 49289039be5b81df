import type { Properties } from './packets.js';

/**
 * The user property that carries a cluster id. A message has one for each cluster it has passed through. A bridge sends
 * its own cluster id in CONNECT, and the broker returns its id in CONNACK.
 */
export const BRIDGE_PATH = 'bridge-path';

/** Returns the cluster id in a CONNECT or CONNACK, if there is one. */
export const clusterNamedIn = (properties: Properties | undefined): string | undefined =>
  properties?.userProperties?.find(([name]) => name === BRIDGE_PATH)?.[1];
