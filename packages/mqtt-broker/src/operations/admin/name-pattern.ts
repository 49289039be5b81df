// Matches the names by which an operator selects sessions. Pure.

/** Returns a test of whole names. In the pattern, `*` stands for any text. */
export function nameMatcher(pattern: string): (name: string) => boolean {
  const parts = pattern.split('*');
  return (name) => matchesParts(name, parts);
}

/** `parts` are the texts around the wildcards. A regular expression could backtrack for minutes on a long id. */
function matchesParts(text: string, [first = '', ...rest]: readonly string[]): boolean {
  const last = rest.pop();
  if (last === undefined) return text === first;
  let end = first.length;
  for (const part of rest) {
    const at = text.indexOf(part, end);
    if (at < 0) return false;
    end = at + part.length;
  }
  return text.startsWith(first) && text.endsWith(last) && end <= text.length - last.length;
}
