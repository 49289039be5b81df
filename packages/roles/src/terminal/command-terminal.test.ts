import { PassThrough } from 'node:stream';
import { expect, it } from '@jest/globals';
import { createTerminal, type TerminalFlags } from './command-terminal.js';

function terminalWith(flags: TerminalFlags, { typed = '', isInputTerminal = true, isOutputTerminal = true } = {}) {
  const [output, errors]: [string[], string[]] = [[], []];
  const prompts = new PassThrough();
  const terminal = createTerminal(flags, {
    prompts,
    input: Object.assign(new PassThrough().end(typed), { isTTY: isInputTerminal }),
    isOutputTerminal,
    writeOutput: (line) => output.push(line),
    writeError: (line) => errors.push(line),
    stop: new AbortController().signal,
  });
  return { terminal, output, errors, prompts };
}

it.each(['y\n', ' YES \n'])('the answer %j confirms the loss that was shown', async (typed) => {
  const { terminal, output, prompts } = terminalWith({}, { typed });
  await terminal.confirm(() => '3 messages are deleted');
  expect(output).toEqual(['3 messages are deleted']);
  expect(String(prompts.read())).toBe('Continue? [y/N] ');
});

it.each(['n\n', '\n', 'yesterday\n', ''])('the answer %j declines', async (typed) => {
  await expect(terminalWith({}, { typed }).terminal.confirm(() => 'a loss')).rejects.toMatchObject({
    code: 'DECLINED',
  });
});

it.each([
  [{ yes: true }, {}],
  [{}, { isInputTerminal: false }],
  [{}, { isOutputTerminal: false }],
])('with %j and %j there is neither a preview nor a question', async (flags, streams) => {
  const confirmed = terminalWith(flags, streams).terminal.confirm(() => Promise.reject(new Error('previewed')));
  await expect(confirmed).resolves.toBeUndefined();
});

it('with --json, the output is the result alone', () => {
  const { terminal, output, errors } = terminalWith({ json: true });
  terminal.print('working');
  terminal.result({ count: 1 }, 'one');
  expect([JSON.parse(output.join('')), errors]).toEqual([{ count: 1 }, ['working']]);
});

it('a line break in an item of a list starts no new line, unlike one in a text', () => {
  const lines: string[] = [];
  const write = (line: string) => lines.push(line);
  const streams = { writeOutput: write, writeError: write, isOutputTerminal: false, input: new PassThrough() };
  const { result } = createTerminal({}, { ...streams, stop: new AbortController().signal });
  result({}, ['ann\nforged', 'bob\r\nforged']);
  result({}, 'two\nlines');
  expect(lines).toEqual(['ann\\nforged', 'bob\\nforged', 'two\nlines']);
});
