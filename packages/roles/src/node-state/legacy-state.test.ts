import { expect, it } from '@jest/globals';
import { nodeStateOf } from './legacy-state.js';
import { canTakeClients } from './node-state.js';

it.each([
  ['serves', 'running', true],
  ['standing by: node 1 is the active broker', 'standby', true],
  ['standing by: drained: other nodes serve its clients until `brokers serve 2`', 'drained', true],
  ['not ready: starting journal', 'starting', false],
  ['not ready: storage: the journal in /drained rejects appends', 'running', false],
  ['not ready: closing broker', 'stopping', false],
  ['not ready: process: it is stopping', 'stopping', false],
])('an older node that says "%s" is %s', (text, phase, takesClients) => {
  const state = nodeStateOf({ state: text });
  expect([state.phase, canTakeClients(state)]).toEqual([phase, takesClients]);
});

it('ignores the text of a node that sends its state', () => {
  const state = nodeStateOf({ state: 'serves' });
  expect(nodeStateOf({ state: 'not ready: closing broker', nodeState: JSON.stringify(state) })).toEqual(state);
});
