// Random settings, names, messages and operator commands. They favor the limits of each value, and share a few client
// ids and topics, so that they meet in the server.

import { labelledPayload } from '@robustmq/stdx/internal/payloads';
import type { Prng } from '@robustmq/stdx/prng';
import { withoutUndefined } from '@robustmq/stdx/without-undefined';
import { TEXT_BYTES_MAX } from '../../../packages/mqtt-broker/src/protocol/packet-writer.js';
import type { Properties, Will } from '../../../packages/mqtt-broker/src/protocol/packets.js';

export const CLIENT_IDS = ['c0', 'c1', 'c2', 'c3', 'c4', 'c5', 'c6'];
const SECONDS_MAX = 0xffff_ffff;

export const maybe = <T>(prng: Prng, probability: number, values: readonly T[]): T | undefined =>
  prng.chance(probability) ? prng.pick(values) : undefined;

/** The properties that are defined. */
export const propertiesOf = (given: { [Name in keyof Properties]?: Properties[Name] | undefined }): Properties =>
  withoutUndefined(given) as Properties; // no value is undefined

export const randomSeconds = (prng: Prng): number =>
  prng.pick([0, 1, 2, 3600, 2_147_484, 2 ** 31, SECONDS_MAX - 1, SECONDS_MAX, SECONDS_MAX]);

/** Usually returns `start`. Otherwise pads it, up to the longest string of MQTT. */
export function randomName(prng: Prng, start: string): string {
  if (!prng.chance(0.04)) return start;
  const bytes = prng.pick([300, 33_000, TEXT_BYTES_MAX - prng.between(1, 40), TEXT_BYTES_MAX]);
  const letter = prng.pick(['x', 'x', '"', '€']);
  return start + letter.repeat(Math.floor((bytes - start.length) / Buffer.byteLength(letter)));
}

const TOPICS = [
  ...['t/a', 't/a', 't/b', 't/c/d', 't/c1', 's/a', 's/b', 'j/a', 'j/b'],
  ...['spBv1.0/g/NBIRTH/n', 'spBv1.0/g/NDEATH/n'],
];

function randomTopic(prng: Prng): string {
  const delay = maybe(prng, 0.1, [0, 1, 2, 4_294_967, SECONDS_MAX]);
  return randomName(prng, (delay === undefined ? '' : `$delayed/${delay}/`) + prng.pick(TOPICS));
}

export const QUEUE_FILTER = '$share/q/j/#';
const FILTERS = [
  ...['#', 't/#', 't/a', 't/+', 't/c/#', 's/#', 'j/#', '$exclusive/t/a', '$exclusive/t/#'],
  ...[QUEUE_FILTER, QUEUE_FILTER, '$share/g/t/#', '$share/g/s/#', '$share/h/#', '$share/h/$refused/#', '$queue/t/a'],
  ...['earliest', 'latest,acknowledged', '2s', 'offset-50', 'offset-9007199254740991'].map((at) => `$replay/${at}/s/#`),
  ...['$SYS/#', '$presence/#', '$silent/#', '$refused/#', '$sparkplug/#'],
];
const FILTER_PREFIXES = ['t/', '$share/', '$share/g/t/', '$replay/earliest/s/', '$exclusive/t/'];

export const randomFilter = (prng: Prng): string =>
  prng.chance(0.1) ? randomName(prng, prng.pick(FILTER_PREFIXES)) : prng.pick(FILTERS);

/** The fields that a will and a PUBLISH have in common. */
export function randomMessage(prng: Prng): Will {
  const bytes = maybe(prng, 0.002, [300_000, 1_100_000]) ?? maybe(prng, 0.08, [900, 20_000, 70_000]) ?? 20;
  const userProperty = maybe(prng, 0.1, ['k', 'job-id', 'attempt', 'stream-offset', 'bridge-path']);
  return {
    topicName: randomTopic(prng),
    payload: Buffer.from(prng.chance(0.1) ? '' : labelledPayload(String(prng.between(0, 1e9)), bytes)),
    qos: prng.pick([0, 1, 1, 2, 2]),
    retain: prng.chance(0.2),
    properties: propertiesOf({
      messageExpiryInterval: maybe(prng, 0.3, [randomSeconds(prng)]),
      contentType: maybe(prng, 0.05, [randomName(prng, 'type')]),
      correlationData: maybe(prng, 0.05, [Buffer.from(randomName(prng, 'request'))]),
      userProperties: userProperty === undefined ? undefined : [[userProperty, randomName(prng, 'value')]],
    }),
  };
}

type Choices = Readonly<Record<string, readonly unknown[]>>;

export const STARTUP_SETTINGS: Choices = {
  'mqtt.limits.max_inflight': [1, 3, 65_535],
  'mqtt.limits.max_queued_messages': [0, 1, 4],
  'mqtt.limits.max_queued_size': ['0B', '100B'],
  'mqtt.limits.max_node_queued_size': ['0B', '2KiB', '1MiB'],
  'mqtt.limits.max_packet_size': ['1KiB', '256MiB', '256MiB'],
  'mqtt.limits.max_sessions': [1, 4],
  'mqtt.limits.max_subscriptions': [1, 3, 8],
  'mqtt.limits.max_topic_levels': [3, 65_536, 65_536],
  'mqtt.limits.max_retained_messages': [0, 1, 3],
  'mqtt.limits.retained_max_age': ['1s', `${SECONDS_MAX}s`],
  'mqtt.limits.session_expiry_max': ['0s', '1s', `${SECONDS_MAX}s`],
  'mqtt.topics.max_delayed_messages': [0, 1, 5],
  'mqtt.topics.delay_max': ['0s', `${SECONDS_MAX}s`],
  'mqtt.topics.share_strategy': ['sticky', 'hash_topic', 'hash_client', 'least_inflight'],
  'mqtt.topics.auto_subscribe': [['qos=2 t/a']],
  'mqtt.topics.rewrite': [[`both t/c/# -> t/\${clientid}/longer/\${1}`]],
  'mqtt.topics.watch': [['# silent=1s']],
  'mqtt.presence.enabled': [true],
  'mqtt.checks.ack_kind': ['warn'],
  'mqtt.cluster.message_shards': [2, 4],
  'streams.s.store': ['relaxed', 'memory'],
  'journal.retention': ['1s'],
};

export const RELOADED_SETTINGS: Choices = {
  'mqtt.limits.max_unread_size': ['1KiB', '300KiB'],
  'mqtt.limits.max_burst_size': ['0B', '1KiB'],
  'mqtt.limits.max_keep_alive': ['1s'],
  'mqtt.limits.max_outbound_topic_aliases': [0, 1, 65_535],
  'quotas.sessions.max_sessions': [1, 3],
  'quotas.connections.max_connections': [3, 6],
  'quotas.storage.stored_per_day': ['100KiB'],
  'streams.s.retention': ['1s'],
  'streams.s.max_size': ['1KiB'],
  'streams.u.filter': ['t/b'],
};

/** Returns lines of TOML. The settings that it omits keep their defaults. */
export function randomSettings(prng: Prng, choices: Choices): string[] {
  const probability = prng.pick([0.1, 0.3, 0.5]);
  return Object.entries(choices)
    .filter(() => prng.chance(probability))
    .map(([key, values]) => `${key} = ${JSON.stringify(prng.pick(values))}`);
}

export type Command = readonly [method: string, route: string, body?: object];

export function randomCommand(prng: Prng): Command {
  const id = prng.pick(CLIENT_IDS);
  const queue = prng.pick(['q', 'q', 'g']);
  const queueSettings = {
    topicFilter: prng.pick(queue === 'q' ? ['j/#', 'j/#', 'j/a'] : ['t/#', 's/#']),
    consumers: ['*'],
    strategy: maybe(prng, 0.4, [null, 'hash_topic', 'hash_client', 'sticky']),
    ackTimeoutMs: maybe(prng, 0.4, [null, 100, 86_400_000]),
    maxDeliveries: maybe(prng, 0.6, [null, 1, 2, 1000]),
    maxInflight: maybe(prng, 0.4, [null, 1, 65_535]),
    retryDelayMs: maybe(prng, 0.6, [null, 10, 200]),
    jobProperties: maybe(prng, 0.3, [true, false]),
    parallelDispatch: maybe(prng, 0.1, [true, false]),
  };
  const denial = `deny ${prng.pick(['subscribe', 'publish'])} client=${id} ${prng.pick(['t/a', 's/#', '#'])}`;
  const view = prng.pick([
    ...[`/sessions/${id}/messages`, `/clients/${id}`, `/queues/${queue}/dead-letters`, `/queues/${queue}/retrying`],
    ...['/clients', '/queues', '/backlogs', '/overview', '/topics', '/losses', '/events', '/share-groups'],
    ...['/retained-messages', '/streams/s/messages?order=desc', `/diagnosis?action=receive&topic=t/a&clientId=${id}`],
  ]);
  // JSON can carry an unpaired surrogate, which UTF-8 cannot.
  const text = (start: string) => randomName(prng, start) + (maybe(prng, 0.1, ['\ud800']) ?? '');
  const often: Command[] = [
    ['GET', view],
    ['PATCH', `/queues/${queue}`, queueSettings],
    ['POST', `/sessions/${id}/rewind`, { from: prng.pick(['earliest', '1s']), stream: maybe(prng, 0.5, ['s', 'u']) }],
  ];
  const seldom: Command[] = [
    ['DELETE', `/clients/${id}`],
    ['DELETE', `/sessions/${id}`],
    ['DELETE', `/queues/${queue}`],
    ['DELETE', '/retained-messages?topicFilter=%23'],
    ['DELETE', '/watched-topics?topicFilter=%23'],
    ['DELETE', '/authorization/rules/r'],
    ['PUT', '/authorization/rules/r', { rules: [denial, 'allow all #', 'allow all $SYS/#', 'allow all $presence/#'] }],
    ['POST', `/queues/${queue}/${prng.pick(['retry', 'dismiss'])}`, { all: true }],
    ['POST', `/share-groups/${queue}/resend`, {}],
    ['POST', '/publish', { topic: text(prng.pick(TOPICS)), payload: text('text'), qos: 1, retain: prng.chance(0.3) }],
    ['POST', '/bans', { kind: 'client', value: text(id), durationSeconds: 0.2 }],
    ['POST', '/authorization/rules', { name: text('r'), rules: ['allow all #'] }],
    ['POST', '/traces', { type: 'client', value: text(id), includePayloads: true, durationSeconds: 2 }],
    ['POST', '/losses/confirm', {}],
    ['POST', '/configs/reload', { confirmed: 'yes' }],
  ];
  return prng.pick(prng.chance(0.4) ? often : seldom);
}
