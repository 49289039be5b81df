// Loop detection. A message lists the clusters and bridges that it has passed, one `bridge-path` each, and has one
// `bridge-check`:
//
//   <entries>.<changes>.<topic>.<payload>     the length of the path; the weight of the changes on the way; and checksums
//                                             of the topic to which the last bridge sent it, and of its payload
//
// A reply may keep the user properties of its request, so a path counts only for the message that its checksums name.
// For any other message the path starts again. Our brokers renew the checksums when a rewrite rule or a hook changes a
// message. A change by any other broker looks like a reply, so after some changes the path counts regardless.
//
// Release 0.14 extends the path, and may rename the topic, but leaves the check as it is. A path that is longer than
// its check says therefore counts unverified. Pure.

import type { Properties } from '@robustmq/mqtt-broker/client';
import {
  BRIDGE_CHECK,
  BRIDGE_PATH,
  bridgeChecksumOf,
  type PublishPacket,
  withoutBridgePath,
} from '@robustmq/mqtt-broker/client/internal';
import { withUserProperties } from '../contract/copy-properties.js';

const CHANGES_MAX = 16;
/** Each new start multiplies the copies in a mesh. A change that keeps the topic is seldom a reply, so it gets few. */
const WEIGHT = { otherTopic: 1, sameTopic: 8 } as const;
const CHECK = /^(\d{1,5})\.(\d{1,5})\.(([0-9a-z]{1,7}\.)[0-9a-z]{1,7})$/;

type Content = Pick<PublishPacket, 'topicName' | 'payload'>;

export interface Path {
  readonly passed: readonly string[];
  readonly changes: number;
}

const NEW_PATH: Path = { passed: [], changes: 0 };

/** Returns the path that the message itself has taken. */
export function pathOf(packet: PublishPacket): Path {
  const userProperties = packet.properties?.userProperties;
  if (userProperties === undefined) return NEW_PATH;
  const passed: string[] = [];
  let check: string | undefined;
  for (const [name, value] of userProperties)
    if (name === BRIDGE_PATH) passed.push(value);
    else if (name === BRIDGE_CHECK) check = value;
  if (passed.length === 0 && check === undefined) return NEW_PATH;
  const [, entries = 0, weight = 0, checksum, ofTopic = ''] = CHECK.exec(check ?? '') ?? [];
  const changes = Number(weight);
  if (checksum === undefined || passed.length > Number(entries) || changes >= CHANGES_MAX) return { passed, changes };
  const actual = bridgeChecksumOf(packet);
  if (actual === checksum) return { passed, changes };
  return { passed: [], changes: changes + (actual.startsWith(ofTopic) ? WEIGHT.sameTopic : WEIGHT.otherTopic) };
}

export const isLoop = ({ passed }: Path, ids: readonly string[]): boolean => passed.some((id) => ids.includes(id));

/** Returns the properties of a message that is sent on as `content`, and has thereby passed `ids`. */
export function withPath(
  properties: Properties | undefined,
  content: Content,
  path: Path,
  ids: readonly string[],
): Properties | undefined {
  if (path === NEW_PATH && ids.length === 0) return properties;
  const given = properties?.userProperties ?? [];
  const userProperties = path === NEW_PATH ? [...given] : withoutBridgePath(given);
  for (const id of path.passed) userProperties.push([BRIDGE_PATH, id]);
  for (const id of ids) userProperties.push([BRIDGE_PATH, id]);
  userProperties.push([
    BRIDGE_CHECK,
    `${path.passed.length + ids.length}.${path.changes}.${bridgeChecksumOf(content)}`,
  ]);
  return withUserProperties(properties, userProperties);
}
