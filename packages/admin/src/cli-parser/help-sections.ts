// Lists the commands of a program by task, for --help and the reference.

export interface Section {
  readonly title: string;
  /** The first words of its commands, most used first. */
  readonly words: readonly string[];
}

export interface Listed {
  readonly typed: string;
  readonly about: string;
}

export const firstWord = ({ typed }: Pick<Listed, 'typed'>): string => typed.split(' ')[0] ?? '';

/** Returns the words of a command, without its arguments. */
export const nameOf = ({ typed }: Pick<Listed, 'typed'>): string => typed.replace(/ [<[].*/, '');

/** Sorts commands into sections. A last section has the commands that no section names. */
export function bySection<Item extends Listed>(
  sections: readonly Section[],
  commands: readonly Item[],
): { readonly title: string; readonly commands: readonly Item[] }[] {
  const named = sections.map(({ title, words }) => ({
    title,
    commands: words.flatMap((word) => commands.filter((one) => firstWord(one) === word)),
  }));
  const rest = commands.filter((one) => !sections.some(({ words }) => words.includes(firstWord(one))));
  return [...named, { title: 'Other commands', commands: rest }].filter((section) => section.commands.length > 0);
}

/** Formats each section as a heading and two columns, and wraps the descriptions at spaces. */
export function formatSections(sections: readonly Section[], commands: readonly Listed[], columns: number): string {
  const width = Math.max(...commands.map(({ typed }) => typed.length));
  const lineOf = (left: string, right: string) => `  ${left.padEnd(width)}  ${right}`;
  const room = Math.max(1, columns - lineOf('', '').length);
  const fitting = new RegExp(`\\S.{0,${room - 1}}(?= |$)|\\S+`, 'g');
  const linesOf = ({ typed, about }: Listed) =>
    (about.match(fitting) ?? ['']).map((text, at) => lineOf(at === 0 ? typed : '', text));
  return bySection(sections, commands)
    .map((section) => [`${section.title}:`, ...section.commands.flatMap(linesOf)].join('\n'))
    .join('\n\n');
}
