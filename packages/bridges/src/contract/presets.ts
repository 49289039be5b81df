// Limits of cloud services that their CONNACK does not name. They change: compare them with the sources before a
// release.
//
//   aws-iot            https://docs.aws.amazon.com/general/latest/gr/iot-core.html
//   azure-event-grid   https://learn.microsoft.com/en-us/azure/event-grid/mqtt-support

import { KiB } from '@robustmq/stdx/byte-size';
import { unshared } from './routes.js';

export interface Preset {
  /** Messages that may be under way. */
  readonly window: number;
  /** What a connection sends beyond that gets no acknowledgement. */
  readonly messagesPerSecondMax: number;
  /** Payload bytes that may be in flight; a larger message goes alone. */
  readonly windowBytes: number;
  readonly messageBytesMax: number;
  readonly topicBytesMax: number;
  readonly topicLevelsMax: number;
  /** Topic filters that a connection may subscribe to. */
  readonly filtersMax: number;
  readonly login: 'a user name' | 'anything';
  /** Whether CONNECT may have user properties. */
  readonly takesConnectProperties: boolean;
  /** The protocols that the TLS handshake names (ALPN), by the kind of login. */
  readonly alpn?: { readonly certificate: string; readonly password: string };
}

const NONE: Preset = {
  window: 1024,
  messagesPerSecondMax: Number.POSITIVE_INFINITY,
  messageBytesMax: Number.POSITIVE_INFINITY,
  topicLevelsMax: Number.POSITIVE_INFINITY,
  filtersMax: Number.POSITIVE_INFINITY,
  login: 'anything',
  windowBytes: Number.POSITIVE_INFINITY,
  topicBytesMax: 65_535,
  takesConnectProperties: true,
};

export const PRESETS = {
  none: NONE,
  'aws-iot': {
    ...{ ...NONE, window: 100, messagesPerSecondMax: 100 },
    ...{ messageBytesMax: 128 * KiB, topicBytesMax: 256, topicLevelsMax: 8, filtersMax: 50 },
    alpn: { certificate: 'x-amzn-mqtt-ca', password: 'mqtt' },
  },
  'azure-event-grid': {
    ...{ ...NONE, window: 100, windowBytes: 64_000, messagesPerSecondMax: 1000 },
    ...{ messageBytesMax: 512 * KiB, topicBytesMax: 256, topicLevelsMax: 8, filtersMax: 50 },
    ...{ login: 'a user name', takesConnectProperties: false },
  },
} as const satisfies Readonly<Record<string, Preset>>;

/** Why the service takes no message of this topic; undefined where it does. */
export function whyNotTopic({ topicLevelsMax, topicBytesMax }: Preset, topicName: string): string | undefined {
  if (Number.isFinite(topicLevelsMax) && topicName.split('/').length > topicLevelsMax)
    return `the other side takes topics of up to ${topicLevelsMax} levels`;
  // a character of a JavaScript string has at most three bytes
  const isLong = 3 * topicName.length > topicBytesMax && Buffer.byteLength(topicName) > topicBytesMax;
  return isLong ? `the other side takes topics of up to ${topicBytesMax} bytes` : undefined;
}

/** Says what can never work there; undefined when nothing is known to be wrong. */
export function whyNever(
  { filtersMax, topicLevelsMax, login }: Preset,
  { username, filters }: { readonly username: string | undefined; readonly filters: readonly string[] },
): string | undefined {
  if (login === 'a user name' && username === undefined) return 'the service wants a user name: set username';
  if (filters.length > filtersMax)
    return `the service takes ${filtersMax} subscriptions of a connection, and in names ${filters.length}`;
  const deep = filters.find((filter) => unshared(filter).split('/').length > topicLevelsMax);
  return deep && `the service takes topics of up to ${topicLevelsMax} levels, and ${deep} has more`;
}
