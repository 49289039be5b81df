// Splits a command line into positional words and flags in the same way as yargs.

export interface FlagKind {
  readonly type?: string | undefined;
  readonly alias?: string | readonly string[] | undefined;
  readonly describe?: string | false | undefined;
}

export type FlagTable = Readonly<Record<string, FlagKind>>;

export interface SplitArguments {
  readonly words: readonly string[];
  /** The flag names, without leading dashes. */
  readonly flags: readonly string[];
}

const BUILT_IN_FLAGS: FlagTable = { help: { type: 'boolean' }, version: { type: 'boolean' } };

/** Finds a flag by its name, its alias, its camel-case form or its `no-` form. */
export function knownFlag(flags: FlagTable, typed: string): FlagKind | undefined {
  const kebab = typed.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
  for (const [name, kind] of Object.entries({ ...BUILT_IN_FLAGS, ...flags })) {
    const isAlias = [kind.alias ?? []].flat().includes(typed);
    if (name === kebab || isAlias || (kind.type === 'boolean' && kebab === `no-${name}`)) return kind;
  }
  return undefined;
}

/** Treats the word after a flag as its value, unless the flag is boolean. */
export function splitArguments(argv: readonly string[], flags: FlagTable): SplitArguments {
  const words: string[] = [];
  const found: string[] = [];
  const end = argv.indexOf('--');
  const before = end === -1 ? argv : argv.slice(0, end);
  for (let at = 0; at < before.length; at++) {
    const [, name, hasValue] = /^--?([^=]+)(=?)/.exec(before[at] ?? '') ?? [];
    if (name === undefined) {
      words.push(before[at] ?? '');
      continue;
    }
    found.push(name);
    const takesNext = hasValue === '' && knownFlag(flags, name)?.type !== 'boolean';
    if (takesNext && !/^-./.test(before[at + 1] ?? '')) at++;
  }
  return { words: [...words, ...(end === -1 ? [] : argv.slice(end + 1))], flags: found };
}
