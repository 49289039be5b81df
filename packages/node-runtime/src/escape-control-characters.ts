/**
 * Escapes DEL, C1 controls, line separators and bidirectional marks (UAX #9). JSON leaves these characters unescaped,
 * but terminals interpret them.
 */
export function withVisibleMarks(line: string): string {
  return line.replace(
    /[\x7f-\x9f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069]/g,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}
