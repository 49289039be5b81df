// A program describes what some clients send. In topics, `~` stands for a prefix of its own.

import type { IConnectPacket, IPublishPacket, ISubscription, Packet, QoS } from 'mqtt-packet';

export type Action =
  | Packet
  /** A packet that the codec would refuse to write. */
  | { readonly cmd: 'bytes'; readonly hex: string }
  /** `hold` defers the client's acknowledgements until `release`. */
  | { readonly cmd: 'hold' | 'release' }
  /** Destroys the socket, and waits until another client has received the will. */
  | { readonly cmd: 'cut'; readonly watcher: string };

/** The packets of a step are sent in one write. */
export type Step = readonly [client: string, ...Action[]];

export type Program = readonly (Step | 'restart')[];

export const clean = (protocolVersion: 3 | 4 | 5, fields?: Partial<IConnectPacket>): Action => ({
  cmd: 'connect',
  clientId: '',
  protocolId: protocolVersion === 3 ? 'MQIsdp' : 'MQTT',
  protocolVersion,
  keepalive: 600,
  ...fields,
});

export const persistent = (version: 4 | 5, fields?: Partial<IConnectPacket>): Action =>
  clean(version, { clean: false, ...fields, properties: { sessionExpiryInterval: 3600, ...fields?.properties } });

export const subscribe = (
  filters: string | readonly string[],
  qos: QoS = 1,
  { id, ...options }: Partial<ISubscription> & { readonly id?: number } = {},
): Action => ({
  cmd: 'subscribe',
  subscriptions: [filters].flat().map((topic) => ({ topic, qos, ...options })),
  ...(id !== undefined && { properties: { subscriptionIdentifier: id } }),
});

export const unsubscribe = (filter: string): Action => ({ cmd: 'unsubscribe', unsubscriptions: [filter] });

export const publish = (topic: string, payload: string, qos: QoS = 1, fields?: Partial<IPublishPacket>): Action => ({
  cmd: 'publish',
  topic,
  payload,
  qos,
  retain: false,
  dup: false,
  ...fields,
});

export const retain = (topic: string, payload: string, qos: QoS = 1): Action =>
  publish(topic, payload, qos, { retain: true });

export const disconnect: Action = { cmd: 'disconnect' };
