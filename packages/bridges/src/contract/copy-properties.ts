import type { Properties } from '@robustmq/mqtt-broker/client';
import type { UserProperty } from '@robustmq/mqtt-broker/client/internal';

/** Copies properties, with other user properties. It runs for each message, and a rest pattern would call the runtime. */
export function withUserProperties(
  given: Properties | undefined,
  userProperties: readonly UserProperty[],
  omitted?: keyof Properties,
): Properties {
  const copy: Record<string, unknown> = userProperties.length === 0 ? {} : { userProperties };
  for (const name in given)
    if (name !== 'userProperties' && name !== omitted) copy[name] = given[name as keyof Properties]; // one of its keys
  return copy;
}
