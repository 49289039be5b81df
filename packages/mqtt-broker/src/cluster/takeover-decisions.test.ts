import { describe, expect, it } from '@jest/globals';
import { MqttError } from '../protocol/errors.js';
import { choose, precedenceOf, REPLY_MS_MAX, waitFor } from './takeover-decisions.js';

describe('A CONNECT with ticket 10 on broker 2', () => {
  const admitted = (number: number, isOpen: boolean) => ({ number, sinceMs: 0, isOpen });

  it.each([
    ['no connection', {}, 'granted', 'granted'],
    ['an earlier CONNECT', { pending: 9 }, 'granted', 'denied'],
    ['a later CONNECT', { pending: 11 }, 'denied', 'denied'],
    ['the same ticket on an older broker', { pending: 10, broker: 1 }, 'granted', 'denied'],
    ['the same ticket on a newer broker', { pending: 10, broker: 3 }, 'denied', 'denied'],
    ['an earlier connection that is open', { admitted: admitted(9, true) }, 'granted', 'denied'],
    ['an earlier connection that is closed', { admitted: admitted(9, false) }, 'granted', 'granted'],
    ['a connection with the same ticket', { admitted: admitted(10, true) }, 'granted', 'denied'],
    ['a later connection that is open', { admitted: admitted(11, true) }, 'outdated', 'denied'],
    ['a later connection that is closed', { admitted: admitted(11, false) }, 'outdated', 'outdated'],
    ['a later connection and a later CONNECT', { admitted: admitted(11, true), pending: 12 }, 'denied', 'denied'],
  ])('that meets %s', (_, local, ifOpen, ifClosed) => {
    const connects = { broker: 1, pending: undefined, admitted: undefined, ...local };
    const decide = (isClosed: boolean) => precedenceOf({ broker: 2, ticket: 10, isClosed }, connects).is;
    expect([decide(false), decide(true)]).toEqual([ifOpen, ifClosed]);
  });
});

it.each([
  ['replying', REPLY_MS_MAX, false, true, 'wait'],
  ['reachable', REPLY_MS_MAX - 1, false, true, 'wait'],
  ['reachable', REPLY_MS_MAX, true, false, 'stop'],
  ['unreachable', 0, true, false, 'wait-if-owner'],
  ['unreachable', REPLY_MS_MAX, true, false, 'stop'],
  ['unreachable', 0, false, false, 'stop'],
  ['unreachable', 0, true, true, 'stop'],
] as const)(
  'A peer that is %s after %i ms, with awaitsOwner %s and blocksPeer %s: %s',
  (contact, waitedMs, awaitsOwner, blocksPeer, expected) => {
    expect(waitFor({ contact, waitedMs, awaitsOwner, blocksPeer })).toBe(expected);
  },
);

describe('The replies of all peers', () => {
  const offer = (epoch: number) => ({ is: 'session', session: { record: { epoch } } }) as const;
  const none = { is: 'none', ends: [] } as const;
  const silent = { is: 'silent' } as const;
  const later = { is: 'later' } as const;
  const forbidden = { is: 'forbidden' } as const;
  const unadopted = { is: 'unadopted', error: new MqttError('CONNECTION_CLOSED', 'denied') } as const;

  it.each([
    ['no peers', [], { is: 'none' }],
    ['no offer', [none, silent], { is: 'none' }],
    ['one offer', [silent, offer(4), none], { is: 'offered', newest: offer(4), older: [] }],
    ['three offers', [offer(4), offer(9), offer(6)], { is: 'offered', newest: offer(9), older: [offer(6), offer(4)] }],
    ['an offer and a later CONNECT', [offer(4), later], { is: 'refused', by: later, offers: [offer(4)] }],
    ['a later CONNECT and a denied adoption', [later, unadopted], { is: 'refused', by: unadopted, offers: [] }],
    ['all refusals', [later, unadopted, forbidden], { is: 'refused', by: forbidden, offers: [] }],
  ])('with %s', (_, replies, expected) => {
    expect(choose(replies)).toEqual(expected);
  });
});
