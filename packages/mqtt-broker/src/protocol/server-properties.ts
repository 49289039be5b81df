// The user properties that the server adds to a publisher's own. Their readers find them at the end of the list, or by
// their names, so a hook can read them but cannot change, move or remove them:
//
//   - those of one delivery: a job's id and attempt, a replay's offset, and what a bridge is told about a message;
//   - those of a dead letter (dead-letter-format.ts);
//   - the path through bridges, and the origin (bridge-loop-detection.ts).

import { keepingBridgePath, type Marked, restoringBridgeProperties } from './bridge-loop-detection.js';
import { rejectionPropertyCount } from './dead-letter-format.js';
import { idempotencyKeyOf, withIdempotencyKey } from './idempotency-key.js';
import type { MessageProperties, Properties, UserProperties } from './packets.js';
import { JOB_PROPERTIES } from './worker-protocol.js';

/** Its subclass adds its private fields to the object that is passed. */
class Marker {
  constructor(list: UserProperties) {
    // biome-ignore lint/correctness/noConstructorReturn: see above
    return list;
  }
}

/**
 * The count is a private field of the list, so a list that is derived from it, such as a dead letter's, has none.
 * Object.defineProperty() would hide it too, but calls the runtime for each message.
 */
class AppendedCount extends Marker {
  readonly #count: number;

  constructor(list: UserProperties, count: number) {
    super(list);
    this.#count = count;
  }

  static of(list: UserProperties): number {
    return #count in list ? list.#count : 0;
  }
}

/** Appends the server's properties for one delivery. */
export function withServerProperties(
  properties: MessageProperties | undefined,
  added: UserProperties,
): MessageProperties {
  const given = properties?.userProperties;
  const userProperties = given === undefined ? added.slice() : given.concat(added);
  new AppendedCount(userProperties, (given === undefined ? 0 : AppendedCount.of(given)) + added.length);
  return properties === undefined ? { userProperties } : { ...properties, userProperties };
}

/** Returns the properties of a message that a hook has changed, with the server's own as they were before. */
export function keepingServerProperties(before: Marked, after: Marked): Properties | undefined {
  const properties = keepingBridgePath(before, { ...after, properties: restoringBridgeProperties(before, after) });
  const all = before.properties?.userProperties;
  if (all === undefined || properties?.userProperties === all) return properties;
  const count = Math.max(AppendedCount.of(all), rejectionPropertyCount(before.topicName, all));
  if (count === 0) return properties;
  const given = all.slice(0, -count);
  const own = all.slice(-count);
  const left = { ...properties, userProperties: without(properties?.userProperties ?? [], own, given) };
  // A worker skips repeats by a job's key, so a hook can replace the key but not remove it.
  const isJob = own.some(([name]) => name === JOB_PROPERTIES[0]);
  const lostKey = isJob && idempotencyKeyOf(left) === undefined ? idempotencyKeyOf(before.properties) : undefined;
  return withServerProperties(lostKey === undefined ? left : withIdempotencyKey(left, lostKey), own);
}

/** Removes the server's properties from a hook's result. `given` are the publisher's, which may have the same names. */
function without(result: UserProperties, own: UserProperties, given: UserProperties): UserProperties {
  const left = [...result];
  for (const [name, value] of own.toReversed()) {
    const isNamed = ([other]: UserProperties[number]): boolean => other === name;
    const same = left.findLastIndex((one) => isNamed(one) && one[1] === value);
    if (same >= 0) left.splice(same, 1);
    else if (left.filter(isNamed).length > given.filter(isNamed).length) left.splice(left.findLastIndex(isNamed), 1);
  }
  return left;
}
