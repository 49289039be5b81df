import { expect, it } from '@jest/globals';
import { MetaError } from '@robustmq/meta-raft/client';
import { MqttError } from '../../protocol/errors.js';
import { afterDisconnect, afterFailedChange } from './session-transitions.js';

const REASONS = {
  lost: { kind: 'lost', cause: 'closed' },
  DISCONNECT: { kind: 'disconnect', keepsWill: false, sessionExpirySeconds: undefined },
  'DISCONNECT with will': { kind: 'disconnect', keepsWill: true, sessionExpirySeconds: undefined },
} as const;

it.each([
  ['nothing', 4, 'lost', false, 'end', 'discard'],
  ['nothing', 5, 'lost', false, 'end', 'discard'],
  ['earlier-connection', 4, 'lost', false, 'keep', 'discard'],
  ['earlier-connection', 5, 'lost', false, 'keep', 'keep'],
  ['connection', 4, 'lost', false, 'keep', 'keep'],
  ['connection', 4, 'DISCONNECT', false, 'keep', 'discard'],
  ['connection', 5, 'DISCONNECT with will', false, 'keep', 'keep'],
  ['connection', 5, 'lost', true, 'end', 'keep'],
  ['connection', 5, 'DISCONNECT', true, 'end', 'discard'],
] as const)(
  'With %s acknowledged, version %i, %s, and awaitsFirstSuback %s: %s the session, and %s the will',
  (acknowledged, version, reason, awaitsFirstSuback, session, will) => {
    const connection = { acknowledged, version, reason: REASONS[reason], awaitsFirstSuback };
    expect(afterDisconnect(connection)).toEqual({ session, will });
  },
);

it.each([
  ['is unanswered', new MetaError('UNAVAILABLE', 'down', { next: 'unknown' }), 'keep keep keep keep'],
  ['is refused for now', new MetaError('UNAVAILABLE', 'down', { next: 'later' }), 'keep keep keep keep'],
  ['is fenced', new MqttError('SESSION_FENCED', 'another owner'), 'release release keep release'],
  ['finds the record unreadable', new SyntaxError('not JSON'), 'keep release erase erase'],
])('A take-back, claim, expiry or discard that %s', (_, error, expected) => {
  const changes = ['take-back', 'claim', 'expire', 'discard'] as const;
  expect(changes.map((change) => afterFailedChange(change, error)).join(' ')).toBe(expected);
});
