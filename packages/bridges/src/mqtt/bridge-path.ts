// Loop detection. A message lists the clusters and bridges that it has passed, one `bridge-path` each, and has one
// `bridge-check`:
//
//   <entries>.<changes>.<checksum>     the length of the path; how often the message has changed on its way; and a
//                                      checksum of its payload and of the topic to which the last bridge sent it
//
// A reply may keep the user properties of its request, so a path counts only for the message that its checksum names.
// For any other message the path starts again. A rewrite or a plug-in in a ring looks the same, hence the limit on changes.
//
// Release 0.14 extends the path, and may rename the topic, but leaves the check as it is. A path that is longer than
// its check says therefore counts unverified. Pure.

import { BRIDGE_PATH, type Properties, type PublishPacket } from '@robustmq/mqtt-broker/client';
import { BRIDGE_CHECK, withoutBridgePath } from '@robustmq/mqtt-broker/client/internal';
import { crc32 } from '@robustmq/stdx/crc32';
import { hash32 } from '@robustmq/stdx/hash32';

/** Each change lets a message go round again, and in a mesh along several ways at once, so this must stay small. */
const CHANGES_MAX = 16;
const CHECK = /^(\d{1,5})\.(\d{1,5})\.([0-9a-z]{1,7})$/;

type Content = Pick<PublishPacket, 'topicName' | 'payload'>;

export interface Path {
  readonly passed: readonly string[];
  readonly changes: number;
}

const NEW_PATH: Path = { passed: [], changes: 0 };

const checksumOf = ({ topicName, payload }: Content): string => (crc32(payload, hash32(topicName)) >>> 0).toString(36);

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
  const [, entries = 0, changes = 0, checksum] = CHECK.exec(check ?? '') ?? [];
  const isSame = checksum === undefined || passed.length > Number(entries) || checksum === checksumOf(packet);
  return isSame ? { passed, changes: Number(changes) } : { passed: [], changes: Number(changes) + 1 };
}

export const isLoop = ({ passed, changes }: Path, ids: readonly string[]): boolean =>
  changes > CHANGES_MAX || passed.some((id) => ids.includes(id));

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
  userProperties.push([BRIDGE_CHECK, `${path.passed.length + ids.length}.${path.changes}.${checksumOf(content)}`]);
  return { ...properties, userProperties };
}
