// Translates the options of aedes 1.x to those of this broker.

import type { AedesOptions } from 'aedes';
import { DEFAULT_HANDLERS } from './default-handlers.js';

/** Options that have no effect, and why. */
const IGNORED: Partial<Record<keyof AedesOptions, string>> = {
  persistence: 'the option directory stores messages and sessions',
  mq: 'the broker routes messages itself',
  concurrency: 'a slow client does not block others',
  drainTimeout: 'a slow client does not block others',
  queueLimit: 'packets that follow CONNECT wait in the socket',
};

const LIBRARY_OPTIONS: ReadonlySet<string> = new Set([
  ...Object.keys({ ...IGNORED, ...DEFAULT_HANDLERS }),
  'id',
  'heartbeatInterval',
  'connectTimeout',
  'keepaliveLimit',
  'maxInflightInbound',
  'maxClientsIdLength',
  'maxTopicLevels',
  'decodeProtocol',
  'trustProxy',
  'trustedProxies',
]);

const HOUR_MS = 3_600_000;
const CONNECT_TIMEOUT_MS = 30_000;
/** The timeout of a handler. aedes has none. */
const HANDLER_MS = 60_000;
const RECEIVE_MAXIMUM = 65_535;
const TOPIC_LEVELS_MAX = 100;

/** Separates the options of aedes from those for createBroker(). */
export function splitOptions(given: object): { readonly library: AedesOptions; readonly brokerOptions: object } {
  const entries = Object.entries(given);
  return {
    library: Object.fromEntries(entries.filter(([name]) => LIBRARY_OPTIONS.has(name))),
    brokerOptions: Object.fromEntries(entries.filter(([name]) => !LIBRARY_OPTIONS.has(name))),
  };
}

/** Returns a warning about the ignored options, or undefined if there are none. */
export function ignoredOptions(given: AedesOptions): string | undefined {
  const ignored = Object.entries(IGNORED).filter(([name]) => Reflect.get(given, name) !== undefined);
  if (ignored.length === 0) return undefined;
  return `options of aedes without effect: ${ignored.map(([name, why]) => `${name} (${why})`).join(', ')}`;
}

export function limitsOf(given: AedesOptions) {
  const { connectTimeout = CONNECT_TIMEOUT_MS, keepaliveLimit = 0, maxInflightInbound, maxTopicLevels } = given;
  const limits = {
    connectTimeoutMs: Math.min(Math.max(Math.round(connectTimeout), 1), HOUR_MS),
    permissionTimeoutMs: HANDLER_MS,
    admissionTimeoutMs: 2 * HANDLER_MS,
    keepAliveSecondsMax: keepaliveLimit,
  };
  const isBounded = maxInflightInbound !== undefined && maxInflightInbound >= 0;
  const engine = {
    ...(isBounded && { receiveMaximum: Math.min(maxInflightInbound || RECEIVE_MAXIMUM, RECEIVE_MAXIMUM) }),
    ...(maxTopicLevels !== undefined && { topicLevelsMax: Math.min(Math.max(maxTopicLevels, 1), TOPIC_LEVELS_MAX) }),
  };
  return { limits, engine };
}
