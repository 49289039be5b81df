// Builds usage error messages that suggest the closest command or flag, name a missing argument, and point to the help.
// Pure.

import { editDistance, nearestKey } from '@robustmq/stdx/spelling-suggestion';
import { type FlagTable, knownFlag, type SplitArguments, splitArguments } from './split-arguments.js';

/** The parts of a program definition that error messages need. */
export interface KnownCommands {
  readonly name: string;
  readonly groups: Readonly<Record<string, string>>;
  readonly commands: readonly KnownCommand[];
}

interface KnownCommand {
  readonly typed: string;
  readonly args: Readonly<Record<string, { readonly describe?: string | undefined }>>;
  readonly flags: FlagTable;
  readonly replacedBy?: string | undefined;
}

/** The verbs that other tools use for ours. */
const SYNONYMS = {
  list: ['ls'],
  show: ['describe', 'get', 'info'],
  add: ['create', 'declare', 'set'],
  delete: ['del', 'remove', 'rm'],
};

/**
 * Builds the message for a usage error. `found` is the parser's own message, which lacks suggestions and does not name
 * missing arguments.
 */
export function explainUsageError(program: KnownCommands, argv: readonly string[], found = ''): string {
  const typed = splitArguments(argv, Object.assign({}, ...program.commands.map(({ flags }) => flags)));
  const [first, second] = typed.words;
  const firstWords = suggestedWords(program.commands, 0);
  if (first === undefined) return withHelpHint(program, `missing command: ${listOf(firstWords)}`);
  const members = program.commands.filter((one) => wordOf(one, 0) === first);
  if (members.length === 0) return unknownCommand(program, first, { among: firstWords });
  const isGroup = program.groups[first] !== undefined;
  if (isGroup) {
    const among = suggestedWords(members, 1);
    if (second === undefined) return withHelpHint(program, `missing subcommand for ${first}: ${listOf(among)}`, first);
    if (!members.some((one) => wordOf(one, 1) === second))
      return unknownCommand(program, second, { among, group: first });
  }
  const name = isGroup ? `${first} ${second}` : first;
  const command = program.commands.find(({ typed: whole }) => whole === name || whole.startsWith(`${name} `));
  const what =
    command &&
    (unknownFlag(command, typed) ??
      missingEquals(argv) ??
      wrongArgumentCount(command, typed.words.slice(isGroup ? 2 : 1)) ??
      formatArguments(command, found));
  return withHelpHint(program, what ?? found, name);
}

const wordOf = ({ typed }: KnownCommand, at: number): string => typed.split(' ')[at] ?? '';

/** Earlier commands are suggested only if there are no others. */
function suggestedWords(commands: readonly KnownCommand[], at: number): string[] {
  const current = commands.filter(({ replacedBy }) => replacedBy === undefined);
  return [...new Set((current.length > 0 ? current : commands).map((one) => wordOf(one, at)))];
}

/** Terminates a sentence, unless it is a question, and appends a pointer to the help. */
function withHelpHint({ name }: KnownCommands, sentence: string, command = ''): string {
  const help = [name, command, '--help'].filter((word) => word !== '').join(' ');
  return `${sentence}${sentence.endsWith('?') ? '' : '.'} See ${help}`;
}

/** Returns the known word that was probably meant: one that starts with the input or differs by one letter. */
function nearestWord(typed: string, known: readonly string[]): string | undefined {
  const isNear = (word: string) => word.startsWith(typed) || (typed.length > 1 && editDistance(typed, word) === 1);
  return nearestKey(typed, known) ?? known.find(isNear);
}

function listOf(words: readonly string[]): string {
  return words.length < 2 ? words.join('') : `${words.slice(0, -1).join(', ')} or ${words.at(-1)}`;
}

function unknownCommand(
  program: KnownCommands,
  word: string,
  { among, group }: { readonly among: readonly string[]; readonly group?: string },
): string {
  const within = group === undefined ? '' : `${group} `;
  const [verb] = Object.entries(SYNONYMS).find(([ours, others]) => among.includes(ours) && others.includes(word)) ?? [];
  const nearest = verb ?? nearestWord(word, among);
  const hint = nearest === undefined ? `; available: ${among.join(', ')}` : `; did you mean "${within}${nearest}"?`;
  return withHelpHint(program, `unknown command "${within}${word}"${hint}`, group);
}

function unknownFlag({ typed: whole, flags }: KnownCommand, { flags: given }: SplitArguments): string | undefined {
  const unknown = given.find((flag) => knownFlag(flags, flag) === undefined);
  if (unknown === undefined) return undefined;
  const known = Object.keys(flags);
  const [firstPart] = unknown.split('-');
  const nearest = nearestWord(unknown, ['help', ...known]) ?? known.find((flag) => flag.startsWith(`${firstPart}-`));
  const asSetting =
    'set' in flags ? `: to change a setting, use --set ${unknown.includes('.') ? unknown : 'KEY'}=VALUE` : '';
  const hint = nearest === undefined ? asSetting : `; did you mean --${nearest}?`;
  return `"${whole.replace(/ <.*/, '')}" has no flag ${unknown.length === 1 ? '-' : '--'}${unknown}${hint}`;
}

/** Detects `--set key value`, a form that many other tools accept. */
function missingEquals(argv: readonly string[]): string | undefined {
  const at = argv.findIndex((word, i) => word === '--set' && argv[i + 1]?.includes('=') === false);
  const [key, value] = argv.slice(at + 1, at + 3);
  const isSeparate = at !== -1 && value !== undefined && !value.startsWith('-');
  return isSeparate ? `missing = after --set ${key}: use --set ${key}=${value}` : undefined;
}

/** Detects too few or too many arguments. */
function wrongArgumentCount({ typed: whole }: KnownCommand, given: readonly string[]): string | undefined {
  const needed = whole.match(/<[^>]+>/g) ?? [];
  const optional = whole.match(/\[[^\]]+\]/g) ?? [];
  const missing = needed.slice(given.length);
  if (missing.length > 0) return `${missing.join(' and ')} ${missing.length === 1 ? 'is' : 'are'} missing: ${whole}`;
  const extra = given[needed.length + optional.length];
  return extra === undefined || whole.includes('..>') ? undefined : `unexpected argument "${extra}": ${whole}`;
}

/** Rewords the remaining parser messages, which concern values. */
function formatArguments({ args, flags }: KnownCommand, found: string): string {
  const withoutValue = /^Not enough arguments following: (.+)$/.exec(found)?.[1];
  if (withoutValue !== undefined) return `--${withoutValue} needs a value${aboutOf(flags, withoutValue)}`;
  const missing = /^Missing required arguments?: (.+)$/.exec(found)?.[1];
  if (missing !== undefined) return `--${missing} is missing${aboutOf(flags, missing)}`;
  const [, name = '', value = '', choices = ''] = /Argument: (.+), Given: "?(.*?)"?, Choices: (.+)/.exec(found) ?? [];
  if (name === '') return found.replace(/\s+/g, ' ');
  const label = name in args ? `<${name}>` : `--${name}`;
  return `${label} must be ${listOf(choices.replaceAll('"', '').split(', '))}, not "${value}"`;
}

function aboutOf(flags: FlagTable, name: string): string {
  const about = flags[name]?.describe;
  return typeof about === 'string' ? `: ${about}` : '';
}
