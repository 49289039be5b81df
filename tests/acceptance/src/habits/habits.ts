// What programs do that were written against Mosquitto. Each result is independent of timing.

import { createPrng } from '@robustmq/stdx/prng';
import type { IConnectPacket, IPublishPacket } from 'mqtt-packet';
import {
  type Action,
  clean,
  disconnect,
  type Program,
  persistent,
  publish,
  retain,
  type Step,
  subscribe,
  unsubscribe,
} from './program.js';

const watch: Step = ['w', persistent(4), subscribe('~/#', 2)];
const away: Program = [watch, ['w', disconnect]];
const hold: Action = { cmd: 'hold' };
const release: Action = { cmd: 'release' };
const cut: Step = ['a', { cmd: 'cut', watcher: 'w' }];
const x = publish('~/x', '1');
const other = (...actions: Action[]): Step => ['b', clean(4), ...actions];
const will = (fields?: Partial<IConnectPacket['will']>): Partial<IConnectPacket> => ({
  will: { topic: '~/will', payload: 'offline', qos: 1, retain: true, ...fields },
});
const delayedWill = will({ properties: { willDelayInterval: 900 } });
const withProperties = (properties: NonNullable<IPublishPacket['properties']>, isRetained = false): Program => [
  ['b', clean(5)],
  ['b', publish('~/x', '1', 1, { properties, retain: isRetained })],
];
const alone = (version: 3 | 4 | 5, action: Action): Program => [
  ['a', clean(version)],
  ['a', action],
];
const many = (count: number, qos: 0 | 1) => Array.from({ length: count }, (_, n) => retain(`~/r/${n}`, 'on', qos));

export const HABITS: Readonly<Record<string, Program>> = {
  'overlapping filters, MQTT 3': [['a', clean(4), subscribe('~/x', 0), subscribe('~/#', 1)], other(x)],
  'overlapping filters, MQTT 5': [['a', clean(5), subscribe(['~/x', '~/#'])], other(x)],
  'overlapping identifiers': [
    ['a', clean(5), subscribe('~/x', 1, { id: 1 }), subscribe('~/#', 1, { id: 2 })],
    other(x),
  ],
  'overlapping retained reads': [other(retain('~/x', '1')), ['a', clean(5), subscribe(['~/x', '~/#'])]],
  'shared and ordinary filter': [['a', clean(4), subscribe(['~/x', '$share/g/~/x'])], other(x)],
  'end marker, QoS 0': [other(...many(200, 0)), ['a', clean(4), subscribe('~/#', 0), publish('~/end', '', 0)]],
  'end marker, QoS 1': [other(...many(15, 1)), ['a', clean(4), subscribe('~/r/#'), subscribe('~/x'), x]],
  'end marker, persistent': [other(...many(15, 1)), ['a', persistent(4), subscribe('~/#'), x]],
  'retained after a restart': [other(retain('~/x', '1'), retain('~/y', '2', 0)), 'restart', watch],
  'cleared retained topic': [other(retain('~/x', '1')), ['b', retain('~/x', '')], watch],
  'own retained message, No Local': [
    ['a', clean(5), retain('~/x', '1')],
    ['a', subscribe('~/x', 1, { nl: true })],
  ],
  'No Local on resubscription': [
    ['a', clean(5), subscribe('~/x')],
    ['a', subscribe('~/x', 1, { nl: true })],
    ['a', x],
  ],
  'mixed QoS': [watch, other(retain('~/x', '1'), publish('~/x', '2', 0), publish('~/x', '3'), retain('~/x', '4', 0))],
  'QoS 2 before PUBREL': [watch, other(hold, publish('~/x', '1', 2)), ['b', release]],
  'queue, then retained': [...away, other(retain('~/x', '1'), retain('~/x', '2')), ['b', retain('~/x', '3', 0)], watch],
  'queue, restart, retained': [...away, other(retain('~/x', '1')), ['b', retain('~/x', '2', 0)], 'restart', watch],
  'queue of a QoS 0 subscription': [
    ['a', persistent(4), subscribe('~/x', 0)],
    ['a', disconnect],
    other(x),
    ['a', persistent(4)],
  ],
  'queue and another version': [...away, other(x), ['w', persistent(5)]],
  'queue and a clean start': [...away, other(x), ['w', clean(4)]],
  'unacknowledged at a reconnect': [watch, ['w', hold], other(x), ['w', persistent(4)]],
  'unacknowledged at a restart': [watch, ['w', hold], other(x), 'restart', ['w', persistent(4)]],
  'restart, MQTT 5': [['a', persistent(5)], 'restart', ['a', persistent(5)]],
  'takeover, MQTT 5': [
    ['a', clean(5)],
    ['a', clean(5)],
  ],
  'will of a lost connection': [watch, ['a', clean(4, will())], cut, other(subscribe('~/will'))],
  'empty will': [
    watch,
    ['a', clean(4, will({ payload: '' })), retain('~/will', 'on')],
    cut,
    other(subscribe('~/will')),
  ],
  'will with expiry 0': [watch, ['a', clean(5, will({ properties: { messageExpiryInterval: 0 } }))], cut],
  'will after DISCONNECT': [watch, ['a', clean(4, will())], ['a', disconnect], ['a', clean(4)]],
  'will at a clean takeover': [watch, ['a', clean(4, will())], ['a', clean(4), retain('~/will', 'on')]],
  'will at a persistent takeover': [watch, ['a', persistent(4, will())], ['a', persistent(4), retain('~/will', 'on')]],
  'will at a restart': [...away, ['a', clean(4, will())], 'restart', watch],
  'delayed will at a restart': [['a', persistent(5, delayedWill)], 'restart', watch],
  'offline member of a share group': [
    ['a', persistent(4), subscribe('$share/g/~/x')],
    ['c', clean(4), subscribe('$share/g/~/x')],
    ['a', disconnect],
    other(x, x),
  ],
  'expiry 0, connected': [['a', clean(4), subscribe('~/x')], watch, ...withProperties({ messageExpiryInterval: 0 })],
  'expiry 0, offline and retained': [...away, ...withProperties({ messageExpiryInterval: 0 }, true), watch],
  properties: [
    ['a', clean(5), subscribe('~/x')],
    ...withProperties({ contentType: 'a/b', correlationData: Buffer.from('1'), userProperties: { k: ['1', '2'] } }),
  ],
  'wildcard response topic': withProperties({ responseTopic: 'r/#' }),
  'too large for the client': [
    ['a', clean(5, { properties: { maximumPacketSize: 100 } }), subscribe('~/x')],
    other(publish('~/x', 'x'.repeat(200)), x),
  ],
  ...Object.fromEntries(
    ['$aws/~', '$SYS/~', '$queue/~', '/~//', '~/a b'].map((topic): [string, Program] => [
      `topic ${topic}`,
      [['a', clean(4), subscribe(topic)], other(publish(topic, '1'))],
    ]),
  ),
  'one packet id': [watch, other(...['1', '2', '3'].map((text) => publish('~/x', text, 1, { messageId: 7 })))],
  'invalid filter': alone(4, subscribe('~/a#')),
  'DUP at QoS 0': alone(4, publish('~/x', '1', 0, { dup: true })),
  'unknown PUBACK': alone(4, { cmd: 'puback', messageId: 99 }),
  'unknown PUBREL': alone(4, { cmd: 'pubrel', messageId: 99 }),
  'PUBACK with flags': alone(4, { cmd: 'bytes', hex: '42020063' }),
  'PUBACK with flags, MQTT 3.1': alone(3, { cmd: 'bytes', hex: '42020063' }),
  'PINGRESP from a client': alone(4, { cmd: 'bytes', hex: 'd000' }),
  'unknown login': [['a', clean(4, { username: 'DVES_USER', password: Buffer.from('DVES_PASS') })]],
  'empty login': [['a', clean(4, { username: '', password: Buffer.alloc(0) })]],
  'long client id, MQTT 3.1': [['a'.repeat(40), clean(3)]],
  'keep alive 0': [['a', clean(5, { keepalive: 0 })]],
};

/** Mixes the habits for which no difference is known. */
export function seededProgram(seed: number): Program {
  const prng = createPrng(`habits ${seed}`);
  const clients = ['a', 'b', 'c'].map((name) => {
    const version = prng.pick([4, 5] as const);
    return { name, version, connect: (prng.chance(0.7) ? persistent : clean)(version), isOpen: false };
  });
  const stepOf = (client: (typeof clients)[number], payload: string): Step => {
    const { name, version, connect, isOpen } = client;
    client.isOpen = !isOpen || prng.chance(0.85);
    if (client.isOpen !== isOpen) return [name, isOpen ? disconnect : connect];
    const [qos, filter] = [prng.pick([0, 1, 2] as const), prng.pick(['~/x', '~/y/#'])];
    const topic = prng.pick(['~/x', '~/y', '~/y/z']);
    const options = version === 5 ? { id: prng.between(1, 3), rh: prng.pick([0, 0, 1, 2]) } : {};
    if (prng.chance(0.4)) return [name, prng.chance(0.2) ? unsubscribe(filter) : subscribe(filter, qos, options)];
    return [
      name,
      prng.chance(0.5) ? publish(topic, payload, qos) : retain(topic, prng.chance(0.15) ? '' : payload, qos),
    ];
  };
  const half = (label: string): Step[] => {
    const steps = Array.from({ length: 18 }, (_, n) => stepOf(prng.pick(clients), `${label}${n}`));
    for (const client of clients.filter(({ isOpen }) => isOpen)) {
      steps.push([client.name, disconnect]);
      client.isOpen = false;
    }
    return steps;
  };
  return [...half('before'), 'restart', ...half('after')];
}
