// Collects the outcome of an import, and formats it for the terminal.

/** A line of one of Mosquitto's files. */
export interface Source {
  readonly file: string | undefined;
  readonly number: number;
  /** The line itself, in which an error names an invisible character. It is never printed. */
  readonly text?: string | undefined;
}

const LABELS = { imported: 'imported', differs: 'differs', skipped: 'not imported', errors: 'error' } as const;
const LABEL_WIDTH = 14;
const LINE_NUMBERS_MAX = 20;

type Section = keyof typeof LABELS;

export class Report {
  /** The line numbers of each finding, by file and text. A finding that repeats is printed once. */
  readonly #findings = new Map<
    string,
    { section: Section; file?: string | undefined; text: string; numbers: Set<number> }
  >();

  readonly #accepted: ReadonlySet<string>;

  /** `accepted` are the values of `--accept`. */
  constructor(accepted: readonly string[] = []) {
    this.#accepted = new Set(accepted);
  }

  isAccepted(option: string): boolean {
    return this.#accepted.has(option);
  }

  /** Adds a difference in what clients may do or receive. It stops the import unless the operator accepts it. */
  requireAcceptance(option: string, text: string, source: Source | undefined): void {
    if (this.isAccepted(option)) this.add('differs', `${option}: ${text}`, source);
    else this.add('errors', `${option}: ${text}. To import anyway, add --accept ${option}`, source);
  }

  /** Stops the import at a line whose meaning depends on the version of Mosquitto. */
  askForVersion(text: string, source: Source | undefined): void {
    this.add('errors', `${text}. Add --mosquitto-version 2.0 or --mosquitto-version 2.1`, source);
  }

  add(section: Section, given: string, source?: Source): void {
    const text = section === 'errors' ? given + invisibleIn(source?.text ?? '') : given;
    const key = JSON.stringify([section, source?.file, text]);
    const finding = this.#findings.get(key) ?? { section, file: source?.file, text, numbers: new Set() };
    if (source !== undefined) finding.numbers.add(source.number);
    this.#findings.set(key, finding);
  }

  of(section: Section): string[] {
    return [...this.#findings.values()]
      .filter((finding) => finding.section === section)
      .map(({ file, numbers, text }) => printable(file === undefined ? text : `${file}:${listOf(numbers)}: ${text}`));
  }

  /** Returns all sections except the errors. */
  lines(): string[] {
    return (['imported', 'differs', 'skipped'] as const).flatMap((one) => labelled(LABELS[one], this.of(one)));
  }
}

export const labelled = (label: string, lines: readonly string[]): string[] =>
  lines.map((line, index) => (index === 0 ? label : '').padEnd(LABEL_WIDTH) + line);

/** Control and format characters, and all white space but that of ASCII. */
const INVISIBLE = /(?![ \t\r])[\p{Cc}\p{Cf}\p{Z}]/u;

/** Returns a remark about the first character that an editor may not show, or an empty string. */
function invisibleIn(line: string): string {
  const found = INVISIBLE.exec(line);
  if (found === null) return '';
  const code = found[0].codePointAt(0)?.toString(16).toUpperCase().padStart(4, '0');
  return ` (column ${found.index + 1} has the invisible character U+${code})`;
}

function listOf(numbers: ReadonlySet<number>): string {
  const shown = [...numbers].sort((a, b) => a - b).slice(0, LINE_NUMBERS_MAX);
  return shown.join(',') + (numbers.size > shown.length ? ` and ${numbers.size - shown.length} more` : '');
}

/**
 * Escapes control characters. Otherwise a name could send escape sequences to the terminal, or end a TOML comment with
 * a line break.
 */
export const printable = (text: string): string =>
  text.replace(/\p{Cc}/gu, (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`);
