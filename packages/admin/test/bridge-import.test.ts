import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from '@jest/globals';
import { parseCommand } from '../src/cli-parser/command-table-parser.js';
import { commandTable, runCommand } from './command-runner.js';

it('bridges import prints the settings before the note that refers to them', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'robustmq-bridge-import-'));
  const file = join(directory, 'mosquitto.conf');
  await writeFile(file, 'connection cloud\naddress example.org\nremote_username a\nremote_password b\ntopic # out 1\n');
  const printed: string[] = [];
  const write = (line: string) => printed.push(line);
  const streams = { writeOutput: write, writeError: write, isOutputTerminal: false, input: process.stdin };
  await (await parseCommand(commandTable(streams), ['bridges', 'import', file]))?.();
  await rm(directory, { recursive: true });
  expect(printed).toEqual([expect.stringContaining('[bridges.cloud]'), expect.stringContaining('review')]);
});

it('import converts all bridges although a variable is already set for one of them', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'robustmq-bridge-import-'));
  const file = join(directory, 'mosquitto.conf');
  await writeFile(file, ['a', 'b'].map((name) => `connection ${name}\naddress example.org\ntopic # out 0\n`).join(''));
  const paths = ['--config', join(directory, 'new.toml'), '--data-path', join(directory, 'data')];
  const { lines } = await runCommand(
    ['import', file, ...paths, '--accept', 'persistent_client_expiration', '--dry-run', '--json'],
    {
      variables: { ROBUSTMQ_BRIDGES__A__MAX_QOS: '0' },
    },
  ).finally(() => rm(directory, { recursive: true }));
  expect(JSON.parse(lines.join('')).imported).toEqual(expect.arrayContaining(['bridge a', 'bridge b']));
});
