import { expect, it } from '@jest/globals';
import { contestedKeys, deferredAfterReload, deferredAtStart, tableOf } from './contested-settings.js';

const BOTH = ['bridges.erp', 'queues.mail'];
const file = (value: string) => ({
  'bridges.erp.out': value,
  'queues.mail.consumers': value,
  'journal.retention': value,
});
const record = (digests: Record<string, string>, deferred?: string[]) => ({ source: 'own', digests, deferred });

it.each([
  ['the same file', record(file('a')), [], []],
  ['other values', record(file('b')), BOTH, BOTH],
  ['another inbound route', record({ ...file('a'), 'bridges.erp.in': 'b' }), ['bridges.erp'], ['bridges.erp']],
  ['another URL', record({ ...file('a'), 'bridges.erp.url': 'b' }), ['bridges.erp'], []],
  ['neither table', record({}), [], ['queues.mail']],
  ['a broker that defers', record(file('b'), BOTH), [], []],
  ['a stored revision', { ...record(file('b')), source: 'stored' }, [], []],
])('beside %s', (_, other, contested, deferred) => {
  expect(contestedKeys(file('a'), [other]).map(tableOf)).toEqual(contested);
  expect(deferredAtStart(file('a'), [other], 'joining')).toEqual(deferred);
});

it.each([
  ['that has deferred', record(file('a'), BOTH), BOTH],
  ['with an edited file', record({ ...file('a'), 'bridges.erp.out': 'c' }, BOTH), ['queues.mail']],
  ['that has never deferred', record(file('a')), []],
])('the restart of a broker %s', (_, previous, deferred) => {
  expect(deferredAtStart(file('a'), [record(file('b'))], previous)).toEqual(deferred);
});

it('a reload applies the consumers, and edited routes', () => {
  expect(deferredAfterReload(BOTH, file('a'), file('a'))).toEqual(['bridges.erp']);
  expect(deferredAfterReload(BOTH, file('a'), file('b'))).toEqual([]);
});
