import { PassThrough } from 'node:stream';
import { expect, it } from '@jest/globals';
import { confirmPlan } from './recover-command.js';

it.each([
  { typed: '3, 2', isTTY: true, outcome: 'confirmed' },
  { typed: '2', isTTY: true, outcome: 1 },
  { typed: '', isTTY: true, outcome: 1 },
  { typed: '2,3', isTTY: false, outcome: 0 },
])('the answer "$typed" to the plan (terminal: $isTTY) results in $outcome', async ({ typed, isTTY, outcome }) => {
  const input = Object.assign(new PassThrough(), { isTTY });
  input.write(`${typed}\n`);
  expect(
    await confirmPlan([2, 3], {
      print: () => {},
      input,
      prompts: new PassThrough(),
      stop: new AbortController().signal,
    }),
  ).toBe(outcome);
});
