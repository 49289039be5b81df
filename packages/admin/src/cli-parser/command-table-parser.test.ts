import { describe, expect, it, jest } from '@jest/globals';
import { command, type Program, parseCommand } from './command-table-parser.js';

const set = { type: 'string', array: true, nargs: 1, describe: 'a setting' } as const;

const PROGRAM: Program<unknown> = {
  name: 'tool',
  about: 'For tests.',
  version: '1.2.3',
  groups: { users: 'who may log in' },
  examples: [],
  commands: [
    command({
      typed: 'start',
      about: 'start',
      args: {},
      flags: { set, 'data-path': { type: 'string', alias: 'd', describe: 'a directory' }, fast: { type: 'boolean' } },
      examples: [],
      run: (flags) => flags,
    }),
    command({
      typed: 'users add <name> <role>',
      about: 'add',
      args: {
        name: { type: 'string', demandOption: true },
        role: { choices: ['reader', 'writer'], demandOption: true },
      },
      flags: { set, level: { type: 'number' } },
      examples: [],
      run: (flags) => flags,
    }),
    command({
      typed: 'users list [role]',
      about: 'list',
      args: { role: { choices: ['reader', 'writer'] } },
      flags: { set },
      examples: [],
      run: () => 'listed',
    }),
  ],
};

const read = async (line: string) => (await parseCommand(PROGRAM, line.split(' ').filter(Boolean)))?.();

it('The help does not wrap copyable commands on a narrow terminal', async () => {
  const typed = `start --set a.setting.with.a.long.name=${'x'.repeat(60)} --fast`;
  const written: unknown[] = [];
  const write = jest.spyOn(process.stdout, 'write').mockImplementation((text) => written.push(text) > 0);
  try {
    const program = { ...PROGRAM, examples: [{ typed, does: 'starts' }] };
    expect(await parseCommand(program, ['--help'])).toBeUndefined();
  } finally {
    write.mockRestore();
  }
  expect(written.join('').split('\n')).toEqual(expect.arrayContaining(['  # starts', `  tool ${typed}`]));
});

it('The help lists every command under its task, and wraps the descriptions', async () => {
  const about = 'add, list and remove the users who may log in to this server from any machine';
  const program = { ...PROGRAM, groups: { users: about }, sections: [{ title: 'Access', words: ['users'] }] };
  const written: unknown[] = [];
  const write = jest.spyOn(process.stdout, 'write').mockImplementation((text) => written.push(text) > 0);
  const { columns } = process.stdout;
  process.stdout.columns = 80;
  try {
    await parseCommand(program, ['--help']);
    await parseCommand(program, ['users', '--help']);
  } finally {
    process.stdout.columns = columns;
    write.mockRestore();
  }
  expect(String(written[0]).split('\n').slice(4, 13)).toEqual([
    'Access:',
    '  users <command>  add, list and remove the users who may log in to this server',
    '                   from any machine',
    '',
    'Other commands:',
    '  start            start',
    '  completion       print a shell completion script for bash or zsh',
    '',
    'Options:',
  ]);
  expect(written[1]).toContain('Commands:\n  tool users add <name> <role>');
});

it('completes commands for a shell without running them', async () => {
  const written: unknown[] = [];
  const write = jest.spyOn(process.stdout, 'write').mockImplementation((text) => written.push(text) > 0);
  try {
    expect(await parseCommand(PROGRAM, ['--get-yargs-completions', 'tool', 'users', ''])).toBeUndefined();
  } finally {
    write.mockRestore();
  }
  expect(written.join('').match(/^\w+/gm)).toEqual(['add', 'list']);
});

describe('a command line', () => {
  it('is parsed into flags and arguments, wherever the flags are', async () => {
    expect(await read('start --set a=1 --set b=2 -d x --fast')).toMatchObject({
      set: ['a=1', 'b=2'],
      dataPath: 'x',
      fast: true,
    });
    expect(await read('--set a=1 users add ann reader --level 3')).toMatchObject({
      set: ['a=1'],
      name: 'ann',
      role: 'reader',
      level: 3,
    });
    expect(await read('start --dataPath x --no-fast')).toMatchObject({ dataPath: 'x', fast: false });
    expect(await read('users list')).toBe('listed');
  });

  it.each(['-x', '--help', '--', '--set=a', 'help', '1e3', '0x10', '"a"', '../%2F'])(
    'passes %s after -- as an argument',
    async (name) => {
      expect(await read(`users add --level 3 -- ${name} reader`)).toMatchObject({ name, role: 'reader', level: 3 });
    },
  );

  it.each(['-', '007', '1e3', '0x10', '-5', 'true', 'null', 'a=b', '"ann"', "'ann'"])(
    'passes %s on unchanged',
    async (name) => {
      expect(await read(`users add ${name} reader`)).toMatchObject({ name });
      expect(await read(`start --data-path ${name}`)).toMatchObject({ dataPath: name });
    },
  );

  it('refuses a value of a boolean flag that would be misread as false', async () => {
    for (const value of ['yes', '1', 'True'])
      await expect(read(`start --fast=${value}`)).rejects.toThrow(`--fast must be true or false, not "${value}"`);
    for (const value of ['false', 'no', '0'])
      expect(await read(`start --fast=${value}`)).toMatchObject({ fast: false });
    expect(await read('start --fast=true --data-path=yes')).toMatchObject({ fast: true, dataPath: 'yes' });
  });

  it('runs list for a group without a subcommand, and asks for one if the group has no list', async () => {
    for (const line of ['users', 'users --set users', '--set users users']) expect(await read(line)).toBe('listed');
    const program = { ...PROGRAM, commands: PROGRAM.commands.slice(0, 2) };
    await expect(parseCommand(program, ['users'])).rejects.toThrow('missing subcommand for users: add.');
  });

  it.each([
    ['', 'missing command, such as start. See tool --help'],
    ['strat', 'unknown command "strat"; did you mean "start"? See tool --help'],
    ['quux', 'unknown command "quux"; available: start, users. See tool --help'],
    ['users ad ann', 'unknown command "users ad"; did you mean "users add"? See tool users --help'],
    ['start --dta-path x', '"start" has no flag --dta-path; did you mean --data-path? See tool start --help'],
    ['start --data-dir x', '"start" has no flag --data-dir; did you mean --data-path? See tool start --help'],
    [
      '--colour red start',
      '"start" has no flag --colour; its flags include --data-path, --fast. See tool start --help',
    ],
    ['start here', 'unexpected argument "here": start. See tool start --help'],
    ['start --set a 1', 'missing = after --set a: use --set a=1. See tool start --help'],
    ['start --set', '--set needs a value: a setting. See tool start --help'],
    ['start --data-path', '--data-path needs a value: a directory. See tool start --help'],
    ['start --data-path a --data-path b', '--data-path is given more than once'],
    ['users add', '<name> and <role> are missing: users add <name> <role>. See tool users add --help'],
    ['users add ann', '<role> is missing: users add <name> <role>. See tool users add --help'],
    ['users add ann boss', '<role> must be reader or writer, not "boss". See tool users add --help'],
    ['users list boss', '<role> must be reader or writer, not "boss". See tool users list --help'],
    ['users list reader two', 'unexpected argument "two": users list [role]. See tool users list --help'],
    ['users add ann reader --level high', '--level must be a number'],
  ])('"%s" is rejected with a helpful message', async (line, message) => {
    await expect(read(line)).rejects.toMatchObject({ code: 'USAGE', message });
  });
});
