// The commands follow one grammar, and only the current names are taught.

import { spawnSync } from 'node:child_process';
import { expect, it, jest } from '@jest/globals';
import { withJournalNodes } from '../src/cli/node-list-commands.js';
import { parseCommand } from '../src/cli-parser/command-table-parser.js';
import { firstWord, nameOf } from '../src/cli-parser/help-sections.js';
import { commandTable, runCommand } from './command-runner.js';

const program = commandTable();
const current = program.commands.filter(({ replacedBy }) => replacedBy === undefined);
const earlier = program.commands.filter(({ replacedBy }) => replacedBy !== undefined);

async function help(line: string): Promise<string> {
  const write = jest.spyOn(process.stdout, 'write').mockReturnValue(true);
  try {
    await parseCommand(program, line.split(' '));
    return String(write.mock.calls[0]?.[0]);
  } finally {
    write.mockRestore();
  }
}

it('a group is a plural noun with a list, and no verb is a synonym of show, add or delete', () => {
  const names = current.filter(({ isAdvanced }) => !isAdvanced).map(nameOf);
  const groups = new Set(names.filter((name) => name.includes(' ')).map((typed) => firstWord({ typed })));
  const irregular = [...groups].filter((word) => !word.endsWith('s') || !names.includes(`${word} list`));
  expect(irregular.sort()).toEqual(['config', 'kafka', 'retained', 'silent']);
  expect(names.filter((name) => / (remove|revoke|create|set|describe|get)$/.test(name))).toEqual([]);
});

it('every delete has the same flags', () => {
  for (const { flags } of current.filter((one) => nameOf(one).endsWith(' delete')))
    expect(Object.keys(flags)).toEqual(expect.arrayContaining(['yes', 'dry-run', 'json', 'url']));
});

it('an earlier command has a successor, and only the full help lists it', async () => {
  const [short, full] = [await help('--help'), await help('--help-all')];
  expect(current.map(nameOf)).toEqual(expect.arrayContaining(earlier.map(({ replacedBy }) => replacedBy)));
  for (const command of program.commands) expect(full).toContain(`\n  ${nameOf(command)} `);
  expect(short).toMatch(/^ {2}nodes .*--help-all/ms);
  expect(short).not.toMatch(/^ {2}(members|meta|journal|brokers|decommission|acl|backup) /m);
  expect(await help('users --help')).not.toContain('users remove');
  expect(await help('users remove --help')).toContain('delete a user');
});

it('the verb of another tool leads to ours', async () => {
  await expect(runCommand(['nodes', 'remove', '3'])).rejects.toThrow('did you mean "nodes delete"?');
});

it('the manual, messages and the dashboard name no earlier command', () => {
  const pattern = `(\`|(robust-server|-only) )(${earlier.map(nameOf).join('|')})[^a-z-]`;
  const paths = ['README.md', 'docs', 'config', 'packaging', 'packages/*/src/*', 'apps/*/src/*'];
  const exempt = ['*.test.ts', 'docs/upgrade.md', 'docs/reference/earlier-forms.md'].map((path) => `:!${path}`);
  const cwd = new URL('../../..', import.meta.url);
  const { stdout } = spawnSync('git', ['grep', '-nE', pattern, '--', ...paths, ...exempt], { cwd, encoding: 'utf8' });
  const isComment = (line: string) => /\.tsx?:\d+: *(\/\/|\/?\*)/.test(line);
  expect((stdout ?? '').split('\n').filter((line) => line !== '' && !isComment(line))).toEqual([]);
});

it('a stopped node that stores replicas is listed once', () => {
  const voter = { nodeId: 2, status: 'unreachable' as const, roles: ['meta'] };
  expect(withJournalNodes([voter], [{ nodeId: 2 }, { nodeId: 1 }])).toMatchObject([
    { nodeId: 1, roles: ['journal'], message: 'offline' },
    { nodeId: 2, roles: ['meta', 'journal'] },
  ]);
});
