// The words and the flags of a command line, told apart as the parser does it.

export interface FlagKind {
  readonly type?: string | undefined;
  readonly alias?: string | readonly string[] | undefined;
  readonly describe?: string | false | undefined;
}

export type FlagTable = Readonly<Record<string, FlagKind>>;

export interface Typed {
  readonly words: readonly string[];
  /** Names without dashes. */
  readonly flags: readonly string[];
}

const ALWAYS: FlagTable = { help: { type: 'boolean' }, version: { type: 'boolean' } };

/** A flag by the name it was typed with: its own, an alias, in camel case, or turned off by `no-`. */
export function knownFlag(flags: FlagTable, typed: string): FlagKind | undefined {
  const kebab = typed.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
  for (const [name, kind] of Object.entries({ ...ALWAYS, ...flags })) {
    const isAlias = [kind.alias ?? []].flat().includes(typed);
    if (name === kebab || isAlias || (kind.type === 'boolean' && kebab === `no-${name}`)) return kind;
  }
  return undefined;
}

/** What follows a flag is its value, unless the flag takes none. */
export function readTyped(argv: readonly string[], flags: FlagTable): Typed {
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
    if (takesNext && !before[at + 1]?.startsWith('-')) at++;
  }
  return { words: [...words, ...(end === -1 ? [] : argv.slice(end + 1))], flags: found };
}
