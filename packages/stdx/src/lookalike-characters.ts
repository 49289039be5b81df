// Lookalike characters that word processors, chat tools and web pages substitute for ASCII.

const KINDS: readonly (readonly [pattern: RegExp, name: string, ascii?: string])[] = [
  [/[\u2018-\u201f\u00ab\u00bb\u2039\u203a\u2033\u00b4\u300c-\u300f]/, 'a typographic quote', '"'],
  [/[\u2010-\u2015\u2212]/, 'a typographic dash', '-'],
  [/[\u2192\u21d2\u2794\u279c\u27f6]/, 'an arrow', '->'],
  [/[\u2044\u2215\u29f8]/, 'a mathematical slash', '/'],
  [/[\u266f\u2317]/, 'a symbol', '#'],
  [/[\u2795\u207a]/, 'a symbol', '+'],
  [/\u2026/, 'an ellipsis'],
  [/[\u2022\u25e6]/, 'a bullet'],
  [/[\uff01-\uff0f\uff1a-\uff20\u3001\u3002]/, 'a full-width sign'],
  [/\t/, 'a tab'],
  [/[\r\n]/, 'a line break'],
  [/[\u00a0\u2007\u202f]/, 'a no-break space'],
  [/[^\S ]|[\p{Cc}\p{Cf}]/u, 'an invisible character'],
];

/**
 * Describes a lookalike character in `text`, such as `a no-break space (U+00A0)`. Returns undefined if there is none.
 */
export function oddCharacterIn(text: string): string | undefined {
  for (const [pattern, name, ascii] of KINDS) {
    const code = pattern.exec(text)?.[0].codePointAt(0);
    if (code === undefined) continue;
    const number = `U+${code.toString(16).toUpperCase().padStart(4, '0')}`;
    return ascii === undefined
      ? `${name} (${number})`
      : `${name} (${String.fromCodePoint(code)}, ${number}) in place of ${ascii}`;
  }
  return undefined;
}
