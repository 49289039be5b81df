// Reads a password from standard input, because a flag would be visible to every user of the machine.

import { createInterface } from 'node:readline';
import { Writable } from 'node:stream';
import { RuntimeError } from '@robustmq/node-runtime';
import { interrupted, NOTHING_CHANGED, type Terminal } from '@robustmq/roles';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { decodeText } from '@robustmq/stdx/text-file';

export async function readPassword(input: Terminal['input'], prompts: Writable = process.stderr): Promise<string> {
  if (input.isTTY === true) return await promptPasswordTwice(input, prompts);
  const chunks: Buffer[] = [];
  for await (const chunk of input) {
    chunks.push(Buffer.from(chunk));
    if (chunks.at(-1)?.includes('\n')) break;
  }
  if (chunks.length === 0) throw noPassword();
  try {
    return decodeText(Buffer.concat(chunks), 'standard input').split(/\r?\n/)[0] ?? '';
  } catch (error) {
    throw new RuntimeError('USAGE', errorMessage(error), { cause: error });
  }
}

/** Prompts twice, because a typo is invisible without echo. */
async function promptPasswordTwice(input: Terminal['input'], prompts: Writable): Promise<string> {
  const output = new Writable({ write: (_chunk, _encoding, done) => done() });
  const lines = createInterface({ input, output, terminal: true });
  const typed = lines[Symbol.asyncIterator]();
  let whyEnded = noPassword;
  // A terminal in raw mode sends no signal.
  lines.on('SIGINT', () => {
    whyEnded = () => interrupted(NOTHING_CHANGED);
    lines.close();
  });
  const ask = async (query: string): Promise<string> => {
    prompts.write(query);
    const { value, done } = await typed.next();
    prompts.write('\n');
    if (done) throw whyEnded();
    return value;
  };
  try {
    const password = await ask('password: ');
    if (password !== (await ask('repeat password: ')))
      throw new RuntimeError('USAGE', 'the passwords do not match; nothing was changed');
    return password;
  } finally {
    lines.close();
  }
}

const noPassword = () => new RuntimeError('USAGE', 'no password on standard input: expected one line');
