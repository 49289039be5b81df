// Limits of cloud services that their CONNACK does not announce. Check them against the sources before each release.
//
//   aws-iot            https://docs.aws.amazon.com/general/latest/gr/iot-core.html
//   azure-event-grid   https://learn.microsoft.com/en-us/azure/event-grid/mqtt-support

import { KiB } from '@robustmq/stdx/byte-size';
import { unshared } from './topic-routes.js';

export interface Preset {
  /** The maximum number of messages in flight. */
  readonly window: number;
  /** The service does not acknowledge messages above this rate. */
  readonly messagesPerSecondMax: number;
  /** The maximum payload bytes in flight. A larger message is sent alone. */
  readonly windowBytes: number;
  readonly messageBytesMax: number;
  readonly topicBytesMax: number;
  readonly topicLevelsMax: number;
  /** The maximum number of subscriptions per connection. */
  readonly filtersMax: number;
  readonly login: 'username' | 'any';
  /** Whether CONNECT may have user properties. */
  readonly acceptsConnectProperties: boolean;
  /** The ALPN protocol name for each authentication method. */
  readonly alpn?: { readonly certificate: string; readonly password: string };
}

const NONE: Preset = {
  window: 1024,
  messagesPerSecondMax: Number.POSITIVE_INFINITY,
  messageBytesMax: Number.POSITIVE_INFINITY,
  topicLevelsMax: Number.POSITIVE_INFINITY,
  filtersMax: Number.POSITIVE_INFINITY,
  login: 'any',
  windowBytes: Number.POSITIVE_INFINITY,
  topicBytesMax: 65_535,
  acceptsConnectProperties: true,
};

export const PRESETS = {
  none: NONE,
  'aws-iot': {
    ...NONE,
    window: 100,
    messagesPerSecondMax: 100,
    messageBytesMax: 128 * KiB,
    topicBytesMax: 256,
    topicLevelsMax: 8,
    filtersMax: 50,
    alpn: { certificate: 'x-amzn-mqtt-ca', password: 'mqtt' },
  },
  'azure-event-grid': {
    ...NONE,
    window: 100,
    windowBytes: 64_000,
    messagesPerSecondMax: 1000,
    messageBytesMax: 512 * KiB,
    topicBytesMax: 256,
    topicLevelsMax: 8,
    filtersMax: 50,
    login: 'username',
    acceptsConnectProperties: false,
  },
} as const satisfies Readonly<Record<string, Preset>>;

/** Returns the reason why the service would reject this topic, or undefined if it is acceptable. */
export function topicViolation({ topicLevelsMax, topicBytesMax }: Preset, topicName: string): string | undefined {
  if (Number.isFinite(topicLevelsMax) && topicName.split('/').length > topicLevelsMax)
    return `the remote broker accepts topics of up to ${topicLevelsMax} levels`;
  // A UTF-16 code unit needs at most three bytes in UTF-8.
  const isLong = 3 * topicName.length > topicBytesMax && Buffer.byteLength(topicName) > topicBytesMax;
  return isLong ? `the remote broker accepts topics of up to ${topicBytesMax} bytes` : undefined;
}

/** Returns the reason why this configuration cannot work with the service, or undefined if none is known. */
export function presetViolation(
  { filtersMax, topicLevelsMax, login }: Preset,
  { username, filters }: { readonly username: string | undefined; readonly filters: readonly string[] },
): string | undefined {
  if (login === 'username' && username === undefined) return 'the service requires a username: set username';
  if (filters.length > filtersMax)
    return `the service allows ${filtersMax} subscriptions per connection, but "in" has ${filters.length}`;
  const deep = filters.find((filter) => unshared(filter).split('/').length > topicLevelsMax);
  return deep && `the service accepts topics of up to ${topicLevelsMax} levels, but ${deep} has more`;
}
