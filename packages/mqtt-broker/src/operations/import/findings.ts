import { quoted } from '../../protocol/quote-client-text.js';

/** Things of one kind that an import skips or changes. */
export interface Finding {
  /** A singular noun that takes an `s` in the plural. */
  readonly what: string;
  readonly why: string;
  readonly count: number;
  /** The first few client ids, topics or filters, quoted. */
  readonly names: readonly string[];
}

const NAMES_MAX = 5;

type OpenFinding = Finding & { count: number; readonly names: string[] };

export class Findings {
  readonly #found = new Map<string, OpenFinding>();

  add(what: string, why: string, name?: string): void {
    const key = `${what}:${why}`;
    const finding: OpenFinding = this.#found.get(key) ?? { what, why, count: 0, names: [] };
    this.#found.set(key, finding);
    finding.count++;
    if (name === undefined || finding.names.length >= NAMES_MAX) return;
    if (!finding.names.includes(quoted(name))) finding.names.push(quoted(name));
  }

  get all(): readonly Finding[] {
    return [...this.#found.values()];
  }
}
