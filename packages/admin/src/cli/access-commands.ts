// Implements the `users` and `acl` commands. Changes are written to the metadata and take effect immediately.

import { createInterface } from 'node:readline';
import { type Readable, Writable } from 'node:stream';
import { AccessStore, type BanKind, type User, type UserRole } from '@robustmq/mqtt-broker/access';
import { type Config, EXIT_CODES, type ExitCode, RuntimeError } from '@robustmq/node-runtime';
import { interrupted, NOTHING_CHANGED, withMetadata } from '@robustmq/roles';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { decodeText } from '@robustmq/stdx/text-file';
import { defaultDecisionWarning, type RuleSet } from '../operations/acl-default-warning.js';
import { passwordSet, rulesRemoved, rulesSet, userRemoved } from '../operations/audit-messages.js';
import { configuredUserWarning, firstUserWarning, nameWarning } from '../operations/user-name-warnings.js';
import { changeMetadata } from './change-metadata.js';
import { printList } from './print-list.js';

/** The input and output of a command: a terminal or a pipe. */
export interface AccessTerminal {
  /** Prints one line of the result. */
  readonly print: (line: string) => unknown;
  /** Prints a note separately from the result, so that a script does not mistake "no users" for a user name. */
  readonly remark: (line: string) => unknown;
  /** The source of passwords. A terminal does not echo them. */
  readonly input: Readable & { readonly isTTY?: boolean };
}

/** The arguments and flags of the user, rule and ban commands. */
export interface AccessFlags {
  readonly name?: string | undefined;
  readonly rules?: readonly string[] | undefined;
  readonly kind?: BanKind | undefined;
  readonly value?: string | undefined;
  readonly for?: string | undefined;
  readonly reason?: string | undefined;
  readonly withoutScram?: boolean | undefined;
  readonly keepConnections?: boolean | undefined;
  readonly role?: UserRole | 'none' | undefined;
  readonly json?: boolean | undefined;
}

/** The handler of a user, rule or ban command. */
export type AccessHandler = (config: Config, flags: AccessFlags, terminal: AccessTerminal) => Promise<ExitCode>;

export async function addUser(
  config: Config,
  { name = '', withoutScram, role }: AccessFlags,
  terminal: AccessTerminal,
): Promise<ExitCode> {
  const password = await readPassword(terminal.input);
  const options = { scram: withoutScram ? 'none' : 'kept', ...(role && { role }) } as const;
  const firstUser = await changeAccess(
    config,
    () => passwordSet(name, role),
    async (store) => {
      const warning = await firstUserWarning(config.mqtt, store);
      await store.setUser(name, password, options);
      return warning;
    },
  );
  terminal.print(`user ${name} saved on all nodes`);
  const warning = (await configuredUserWarning(config.mqtt.auth, name)) ?? nameWarning(name);
  for (const one of [warning, firstUser]) if (one !== undefined) terminal.remark(`warning: ${one}`);
  return EXIT_CODES.ok;
}

export async function removeUser(
  config: Config,
  { name = '', keepConnections }: AccessFlags,
  { print, remark }: AccessTerminal,
): Promise<ExitCode> {
  const outcome = await changeAccess(
    config,
    (found) => (found === 'removed' ? userRemoved(name) : undefined),
    (store) => store.removeUser(name, { connections: keepConnections ? 'keep' : 'close' }),
  );
  const warning = await configuredUserWarning(config.mqtt.auth, name);
  const isKept = keepConnections === true || warning !== undefined;
  const connections = isKept ? 'its connections stay open' : 'its connections are closed on all nodes';
  print(outcome === 'removed' ? `user ${name} removed; ${connections}` : `user "${name}" not found`);
  if (warning !== undefined) remark(`warning: ${warning}`);
  return outcome === 'removed' ? EXIT_CODES.ok : EXIT_CODES.runtime;
}

export async function listUsers(
  config: Config,
  { json }: AccessFlags,
  { print, remark }: AccessTerminal,
): Promise<ExitCode> {
  const users = await withStore(config, (store) => store.users());
  printList(users, {
    json,
    print,
    format: ({ name, scram, role }) => `${name}${role ? ` (role ${role})` : ''}${SCRAM_NOTES[scram]}`,
  });
  if (users.length === 0) remark('no users; add one with `users add NAME`');
  return EXIT_CODES.ok;
}

const SCRAM_NOTES: Readonly<Record<User['scram'], string>> = {
  kept: '',
  none: ' (without SCRAM-SHA-256)',
  'not yet': ' (SCRAM-SHA-256 is enabled by the next password authentication, or by "users add")',
};

export async function setRules(
  config: Config,
  { name = '', rules = [] }: AccessFlags,
  { print, remark }: AccessTerminal,
): Promise<ExitCode> {
  const warnings = await changeAccess(
    config,
    () => rulesSet(name, rules),
    async (store) => {
      const ofDefault = await warnOfDefault(config, store, { name, rules });
      await store.setRules(name, rules);
      return [...(await store.ruleWarnings(config.mqtt.acl.rules, { name, rules })), ...(ofDefault ? [ofDefault] : [])];
    },
  );
  print(`${name}: ${rules.length} ${rules.length === 1 ? 'rule' : 'rules'} applied on all nodes`);
  for (const warning of warnings) remark(`warning: ${warning}`);
  return EXIT_CODES.ok;
}

export async function removeRules(
  config: Config,
  { name = '' }: AccessFlags,
  { print, remark }: AccessTerminal,
): Promise<ExitCode> {
  let warning: string | undefined;
  const outcome = await changeAccess(
    config,
    (found) => (found === 'removed' ? rulesRemoved(name) : undefined),
    async (store) => {
      warning = await warnOfDefault(config, store, { name, rules: [] });
      return await store.removeRules(name);
    },
  );
  print(outcome === 'removed' ? `rule set ${name} removed` : `rule set "${name}" not found`);
  if (warning !== undefined) remark(`warning: ${warning}`);
  return outcome === 'removed' ? EXIT_CODES.ok : EXIT_CODES.runtime;
}

export async function listRules(
  config: Config,
  { json }: AccessFlags,
  { print, remark }: AccessTerminal,
): Promise<ExitCode> {
  const all = (await withStore(config, (store) => store.rules())).flatMap(({ name, rules }) =>
    rules.map((rule) => ({ name, rule })),
  );
  printList(all, { json, print, format: ({ name, rule }) => `${name}: ${rule}` });
  if (all.length === 0) remark('no rules in the metadata; see mqtt.acl.rules for rules in the configuration');
  return EXIT_CODES.ok;
}

/** To be called before the change. A command may be given only the data directory, without the server's settings. */
async function warnOfDefault({ mqtt }: Config, store: AccessStore, change: RuleSet): Promise<string | undefined> {
  const warning = defaultDecisionWarning(mqtt.acl, await store.rules(), change);
  return warning && `${warning}. This assumes that the server has no other mqtt.acl settings than this command`;
}

function withStore<Result>(config: Config, work: (store: AccessStore) => Promise<Result>): Promise<Result> {
  return withMetadata(config, (meta) => work(new AccessStore(meta)));
}

function changeAccess<Result>(
  config: Config,
  what: (result: Result) => string | undefined,
  work: (store: AccessStore) => Promise<Result>,
): Promise<Result> {
  return changeMetadata(config, what, (meta) => work(new AccessStore(meta)));
}

/** Reads the password from standard input, because a flag would be visible to every user of the machine. */
async function readPassword(input: AccessTerminal['input']): Promise<string> {
  if (input.isTTY === true) return await promptPasswordTwice(input);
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
async function promptPasswordTwice(input: AccessTerminal['input']): Promise<string> {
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
    process.stderr.write(query);
    const { value, done } = await typed.next();
    process.stderr.write('\n');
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
