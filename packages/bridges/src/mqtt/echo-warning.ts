// Finds the routes on which the remote broker can send the bridge's own messages back. Such a message cannot be told
// from an equal one of another publisher, so it is delivered.

import { type TopicRoutes, unshared } from '../contract/topic-routes.js';
import type { RemoteConnection } from './connect-remote.js';

export interface BridgeRoutes {
  readonly out: TopicRoutes;
  readonly in: TopicRoutes;
  /** Undefined if messages do not record their path. */
  readonly pathId: string | undefined;
}

export function echoWarning(routes: BridgeRoutes, { connection, hasBridgeFlag }: RemoteConnection): string | undefined {
  const isMqtt5 = connection.version === 5;
  if (isMqtt5 && routes.pathId !== undefined) return undefined;
  // With MQTT 5, only a shared subscription lacks No Local.
  const filters = routes.out.returningThrough(routes.in).filter((filter) => !isMqtt5 || unshared(filter) !== filter);
  if (filters.length === 0) return undefined;
  const echo = `outbound messages can echo through the "in" filter ${filters.join(', ')}, and reach local subscribers twice`;
  if (isMqtt5) return `${echo}, because it is shared: set path = true`;
  const cause = hasBridgeFlag
    ? 'if the remote broker ignores the bridge flag of MQTT 3.1.1'
    : 'because the connection has neither MQTT 5 nor the bridge flag';
  return `${echo}, ${cause}: use different remote topics in "out" and "in"`;
}
