/** A rule violation. `what` explains how to fix it. */
export interface Finding {
  readonly rule: string;
  readonly path: string;
  readonly line: number;
  readonly what: string;
}

/** A line of text and its location. */
export interface Passage {
  readonly path: string;
  readonly line: number;
  readonly text: string;
}

export function describeFinding({ rule, path, line, what }: Finding): string {
  return `${path}:${line}  ${what}  [${rule}]`;
}
