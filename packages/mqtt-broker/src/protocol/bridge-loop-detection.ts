import { isDeepStrictEqual } from 'node:util';
import { crc32 } from '@robustmq/stdx/crc32';
import { hash32 } from '@robustmq/stdx/hash32';
import type { Properties, PublishPacket } from './packets.js';

/**
 * The user property that carries a cluster id. A message has one for each cluster it has passed through. A bridge sends
 * its own cluster id in CONNECT, and the broker returns its id in CONNACK.
 */
export const BRIDGE_PATH = 'bridge-path';

/** The user property that names the message to which a path belongs (bridges/src/mqtt/bridge-path.ts). */
export const BRIDGE_CHECK = 'bridge-check';

/** The user property that says where and when a message was first accepted (bridges/src/contract/message-origin.ts). */
export const BRIDGE_ORIGIN = 'bridge-origin';

export type UserProperty = readonly [name: string, value: string];

export type Content = Pick<PublishPacket, 'topicName' | 'payload'>;
export type Marked = Content & { readonly properties?: Properties | undefined };

/** V8 converts only small integers quickly, so a larger one is split. */
export function base36(value: number): string {
  const low = Math.floor(value % 36 ** 5) | 0;
  const high = Math.floor(value / 36 ** 5) | 0;
  return high === 0 ? low.toString(36) : high.toString(36) + low.toString(36).padStart(5, '0');
}

/** Returns `<topic>.<payload>`, the checksums with which a `bridge-check` ends. */
export const bridgeChecksumOf = ({ topicName, payload }: Content): string =>
  `${base36(hash32(topicName) >>> 0)}.${base36(crc32(payload) >>> 0)}`;

/**
 * Returns the properties for a message that a rewrite rule or a hook has changed. It is still the same message, so a
 * path that counted before must count afterwards. Otherwise each broker of a mesh would send it to all others again.
 */
export function keepingBridgePath(before: Content, after: Marked): Properties | undefined {
  const { properties } = after;
  if (before.topicName === after.topicName && before.payload === after.payload) return properties;
  const given = properties?.userProperties;
  const check = given?.findLast(([name]) => name === BRIDGE_CHECK);
  if (given === undefined || check === undefined) return properties;
  const former = bridgeChecksumOf(before);
  if (!check[1].endsWith(`.${former}`)) return properties;
  const renewed: UserProperty = [BRIDGE_CHECK, check[1].slice(0, -former.length) + bridgeChecksumOf(after)];
  return { ...properties, userProperties: given.map((one) => (one === check ? renewed : one)) };
}

/** Returns the properties that a hook has left, with the path and the origin that the message had before. */
export function restoringBridgeProperties(before: Marked, { properties }: Marked): Properties | undefined {
  if (properties === before.properties) return properties;
  const own = before.properties?.userProperties?.filter(isOfBridge) ?? [];
  const left = properties?.userProperties ?? [];
  if (own.length === 0 || isDeepStrictEqual(left.filter(isOfBridge), own)) return properties;
  return { ...properties, userProperties: [...withoutBridgeProperties(left), ...own] };
}

const isOfPath = ([name]: UserProperty): boolean => name === BRIDGE_PATH || name === BRIDGE_CHECK;

const isOfBridge = (property: UserProperty): boolean => isOfPath(property) || property[0] === BRIDGE_ORIGIN;

/** Removes the path and the origin, which mean something only to a bridge. */
export const withoutBridgeProperties = (userProperties: readonly UserProperty[]): UserProperty[] =>
  userProperties.filter((one) => !isOfBridge(one));

/** A message that is derived from another has passed no bridge yet. */
export const withoutBridgePath = (userProperties: readonly UserProperty[]): UserProperty[] =>
  userProperties.filter((one) => !isOfPath(one));

/** Returns the cluster id in a CONNECT or CONNACK, if there is one. */
export const clusterNamedIn = (properties: Properties | undefined): string | undefined =>
  properties?.userProperties?.find(([name]) => name === BRIDGE_PATH)?.[1];
