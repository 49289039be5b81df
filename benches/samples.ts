// Collects measurements by row, contender and round, and formats them as Markdown tables.

import { confidenceInterval, geometricMean, median } from './statistics.js';

/** The significant digits that the intervals of paired measurements support. */
const DIGITS = 2;

export const OURS = 'RobustMQ';
export const EARLIER = 'earlier build';

export interface Row {
  readonly title: string;
  /** The default is `lower`. */
  readonly better?: 'lower' | 'higher';
}

export class Samples<Key extends string> {
  readonly #rows: ReadonlyMap<string, Row>;
  readonly #rounds: number;
  /** By contender and row; each list is indexed by round, and then by pass. */
  readonly #values = new Map<string, Map<string, number[][]>>();

  constructor(rows: Readonly<Record<Key, Row>>, rounds: number) {
    this.#rows = new Map(Object.entries(rows));
    this.#rounds = rounds;
  }

  has(row: string): boolean {
    return this.#rows.has(row);
  }

  /** Returns a function that records the values of one contender in one round. Each call adds a pass. */
  recorder(contender: string, round: number): (row: Key, value: number) => void {
    const rows = this.#values.get(contender) ?? new Map<string, number[][]>();
    this.#values.set(contender, rows);
    return (row, value) => {
      const values = rows.get(row) ?? [];
      values[round] = [...(values[round] ?? []), value];
      rows.set(row, values);
      console.error(`round ${round + 1}, ${contender}, ${this.#rows.get(row)?.title}: ${format(value)}`);
    };
  }

  /** Formats a table with one column per contender. A peer's cell has its median and our ratio to it. */
  byRow(): string {
    const cell = (name: string, row: string) => (name === OURS ? this.#range(name, row) : this.#peerCell(name, row));
    return this.#table([...this.#rows.keys()], cell);
  }

  /** Formats paired measurements like `byRow()`, but with geometric means, and each ratio with its interval. */
  paired(rows: readonly string[] = [...this.#rows.keys()]): string {
    return this.#table(rows, (name, row) => {
      const values = this.#medians(name, row);
      if (values.length === 0) return '';
      const ratios = name === OURS ? [] : this.#ratios(name, row);
      const ratio = ratios.length === 0 ? '' : ` (${formatRatios(ratios)})`;
      return rounded(geometricMean(values), DIGITS) + ratio + this.#roundsNote(values);
    });
  }

  /** Returns the quotient of two of our rows, with its interval. Returns an empty string if one was not measured. */
  quotient(dividend: Key, divisor: Key): string {
    const divisors = this.#byRound(OURS, divisor).map(median);
    const quotients = this.#byRound(OURS, dividend).map((passes, round) => median(passes) / (divisors[round] ?? 0));
    return formatRatios(quotients.filter(Number.isFinite));
  }

  /** Formats a table with one line per contender. */
  byContender(heading: string): string {
    const names = [...this.#values.keys()];
    const rows = [...this.#rows].filter(([row]) => names.some((name) => this.#range(name, row)));
    const lines = names.map((name) => [name, ...rows.map(([row]) => this.#range(name, row))]);
    return table([heading, ...rows.map(([, { title }]) => title)], lines);
  }

  /** Formats the comparison with the earlier build. Returns an empty string if no such build took part. */
  comparison(): string {
    if (!this.#values.has(EARLIER)) return '';
    const lines = [...this.#rows].flatMap(([row, { title }]) => {
      const ratios = this.#ratios(EARLIER, row);
      const cells = [
        this.#range(OURS, row),
        this.#range(EARLIER, row),
        formatRatios(ratios) + this.#roundsNote(ratios),
      ];
      return cells.some(Boolean) ? [[title, ...cells]] : [];
    });
    return table(['Measurement', OURS, EARLIER, 'Ratio, above 1 is better, and 95% interval'], lines);
  }

  #table(rows: readonly string[], cell: (contender: string, row: string) => string): string {
    const peers = [...this.#values.keys()].filter((name) => name !== OURS && name !== EARLIER);
    const names = [OURS, ...peers.filter((name) => rows.some((row) => cell(name, row)))];
    const lines = rows.flatMap((row) => {
      const cells = names.map((name) => cell(name, row));
      return cells.some(Boolean) ? [[this.#rows.get(row)?.title ?? row, ...cells]] : [];
    });
    return table(['Measurement', ...names], lines);
  }

  #byRound(contender: string, row: string): readonly (readonly number[])[] {
    return this.#values.get(contender)?.get(row) ?? [];
  }

  #medians(contender: string, row: string): number[] {
    return this.#byRound(contender, row).map(median).filter(Number.isFinite);
  }

  #range(contender: string, row: string): string {
    const values = this.#medians(contender, row);
    return range(values) + this.#roundsNote(values);
  }

  #peerCell(peer: string, row: string): string {
    const ratios = this.#ratios(peer, row);
    if (ratios.length === 0) return this.#range(peer, row);
    // The ratio of the two medians, so that a reader can check it.
    const theirs = median(this.#medians(peer, row));
    const ratio = this.#ratio(row, median(this.#medians(OURS, row)), theirs);
    return `${format(theirs)} (**${formatRatio(ratio)}×**)${this.#roundsNote(ratios)}`;
  }

  /** A value above 1 means that our build is better. */
  #ratio(row: string, ours: number, theirs: number): number {
    return this.#rows.get(row)?.better === 'higher' ? ours / theirs : theirs / ours;
  }

  /** Returns each round's median ratio of corresponding passes. */
  #ratios(other: string, row: string): number[] {
    const theirs = this.#byRound(other, row);
    // A difference of two noisy readings can be zero or negative, and then a ratio means nothing.
    if ([...theirs, ...this.#byRound(OURS, row)].flat().some((value) => value <= 0)) return [];
    return this.#byRound(OURS, row)
      .map((passes, round) => median(passes.map((ours, i) => this.#ratio(row, ours, theirs[round]?.[i] ?? Number.NaN))))
      .filter(Number.isFinite);
  }

  #roundsNote({ length }: readonly number[]): string {
    return length > 0 && length < this.#rounds ? `, ${length} of ${this.#rounds} rounds` : '';
  }
}

const rounded = (value: number, maximumSignificantDigits: number): string =>
  value.toLocaleString('en-US', { maximumSignificantDigits });

export const format = (value: number): string => rounded(value, 3);

const formatRatio = (ratio: number): string => (ratio < 10 ? ratio.toPrecision(DIGITS) : rounded(ratio, DIGITS));

function formatRatios(ratios: readonly number[]): string {
  if (ratios.length === 0) return '';
  const mean = `**${formatRatio(geometricMean(ratios))}×**`;
  return ratios.length === 1 ? mean : `${mean}, ${confidenceInterval(ratios).map(formatRatio).join('–')}`;
}

function range(values: readonly number[]): string {
  if (values.length < 2) return values.map(format).join('');
  const [least, most] = [Math.min(...values), Math.max(...values)];
  return `${format(median(values))} (${format(least)}${least < 0 ? ' to ' : '–'}${format(most)})`;
}

function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]) => `| ${cells.join(' | ')} |`;
  return [line(head), line(head.map(() => '---')), ...rows.map(line)].join('\n');
}
