// Looks for secrets in a file that the cluster stores. Stored revisions are parsed again at each start, so a new
// pattern must only warn. If it refused the file, an upgraded node could not load a revision that is already stored.
// This file has no side effects.

import { maskUrl } from '@robustmq/stdx/url-secrets';
import type { Assignment } from './setting-assignment.js';
import { isSecret, isSecretUrl } from './setting-owners.js';

const WARNINGS_MAX = 20;

const variableOf = (key: string): string => `ROBUSTMQ_${key.toUpperCase().replaceAll('.', '__')}`;

/** Returns advice on where to put a secret instead of the stored file. */
export const secretAdvice = (key: string): string =>
  `set ${key} in the file of each broker, or in the variable ${variableOf(key)}`;

/** Whether a text reads like `receiveTelemetryEvents` or `plant-7-alarms`. */
function isPlainWords(text: string): boolean {
  const words = text.split(/[-_]|(?=[A-Z])/).filter((word) => !/^(v?\d{1,4})?$/i.test(word));
  const isWord = (word: string) =>
    /^[A-Za-z][a-z]{1,14}$/.test(word) && /[aeiouy]|^(mqtt|https?|sms|xml)$/i.test(word) && !/[^aeiouy]{6}/i.test(word);
  return words.length > 0 && words.every(isWord) && words.join('').length >= 4 * words.length;
}

/**
 * Whether a URL so clearly contains a secret that a file with it is not stored. Long runs of plain words are allowed.
 */
export const isRefusedUrl = (url: string): boolean =>
  maskUrl(url) !== url || isSecretUrl(url.replace(/[a-z\d]{20,}/gi, (run) => (isPlainWords(run) ? 'words' : run)));

/**
 * Whether a URL deserves a warning. Beyond isRefusedUrl(), it finds a token in base64url, whose `-` and `_` interrupt
 * its letters and digits.
 */
function isSuspectUrl(url: string): boolean {
  const runs = url.replace(/^[^/]*\/\/[^/?]*/, '').match(/[\w-]{20,}/g) ?? [];
  return isRefusedUrl(url) || runs.some((run) => /[a-z]/.test(run) && /[A-Z]/.test(run) && !isPlainWords(run));
}

/** Whether a setting is a secret or looks like one. */
export const mayBeSecret = (assignment: Pick<Assignment, 'path' | 'value'>): boolean =>
  isSecret(assignment, isSuspectUrl);

/**
 * Returns the names of the bridges for which these assignments contain only secrets. Such a bridge is not declared
 * here: the node only adds secrets to a bridge in the stored configuration.
 */
export function secretOnlyBridges(assignments: readonly Assignment[]): Set<string> {
  const ofBridges = assignments.filter(({ path }) => path[0] === 'bridges');
  const isSecretOrSuspect = (one: Assignment): boolean => isSecret(one) || mayBeSecret(one);
  const names = new Set(ofBridges.filter(isSecretOrSuspect).map(({ path }) => path[1] ?? ''));
  // Keep a bridge with a value that is not text, so that validation reports it.
  const isText = (value: unknown): boolean =>
    typeof value === 'string' || (typeof value === 'object' && Object.values(value ?? {}).every(isText));
  for (const one of ofBridges) if (!isSecretOrSuspect(one) || !isText(one.value)) names.delete(one.path[1] ?? '');
  return names;
}

interface Line {
  readonly text: string;
  readonly origin: string;
  /** The last bridge or service that the file has named up to this line, also in a comment. */
  readonly table: string;
}

function linesOf(name: string, file: string): Line[] {
  let table = 'bridges.NAME';
  return file.split('\n').map((text, index) => {
    table = /^[\s#[]*(bridges\.[\w-]+|mqtt\.(?:auth|acl)\.http)/.exec(text)?.[1] ?? table;
    return { text, origin: `${name}:${index + 1}`, table };
  });
}

/** Names the setting in which the secret of a comment belongs. */
function adviceFor({ table }: Line, comment: string): string {
  if (!table.startsWith('bridges.') || comment.includes('://')) return secretAdvice(`${table}.url`);
  return secretAdvice(`${table}.${/passw/i.test(comment) ? 'password' : 'headers.authorization'}`);
}

/** Returns a whole-line comment, or else what follows the first ` # ` with an even number of quotes behind it. */
function spacedComment(line: string): string {
  if (line.trimStart().startsWith('#')) return /#(.*)/.exec(line)?.[1] ?? '';
  let quotes = line.split('"').length - 1;
  for (const { 0: found, index } of line.matchAll(/"|\s#(?=\s)/g))
    if (found === '"') quotes--;
    else if (quotes % 2 === 0) return line.slice(index + 3);
  return '';
}

/** Returns the comments for which a file is refused. */
export function secretsInComments(name: string, text: string): string[] {
  return linesOf(name, text).flatMap((line) => {
    const comment = spacedComment(line.text);
    const hasSecret =
      /\b(password|secret|headers(\.[\w-]+)?)\s*=\s*("(?!\*{8})|'|\{\s*[\w"])/.test(comment) ||
      (comment.match(/(?<=")[a-z]+:\/\/[^"]+/g) ?? []).some((url) => !url.includes('********') && isRefusedUrl(url));
    return hasSecret
      ? `${line.origin}: a comment seems to contain a secret, and would be stored: remove it, and ${adviceFor(line, comment)}`
      : [];
  });
}

const NAMED_SECRET = /(authorization|token|api[-_ ]?key|passw(or)?d|secret)["']?\s*[=:]\s*["']?[^\s"'*]/i;
const CREDENTIALS = /\b(Bearer|Basic) (?![a-z]+(\s|\W?$))[\w.~+/-]{6}|\beyJ[\w-]{10}|PRIVATE KEY-/;

/** Returns a warning for each value or comment that looks like a secret. None quotes it. */
export function secretWarnings(
  { name, text }: { readonly name: string; readonly text: string },
  assignments: readonly Assignment[],
): string[] {
  const valueWarnings = assignments.filter(mayBeSecret).map(({ origin, path }) => {
    const key = path.join('.');
    return `${origin}: ${key} may contain a secret, and is stored. If so, remove it here, and ${secretAdvice(key)}`;
  });
  const commentWarnings = linesOf(name, text).flatMap((line) => {
    const comment = line.text.match(/"(?:[^"\\]|\\.)*"?|'[^']*'?|#.*/g)?.find((part) => part.startsWith('#')) ?? '';
    const urls = (comment.match(/\b[a-z]{2,12}:\/\/[^\s"']+/g) ?? []).filter((url) => !url.includes('********'));
    return NAMED_SECRET.test(comment) || CREDENTIALS.test(comment) || urls.some(isSuspectUrl)
      ? `${line.origin}: a comment may contain a secret, and is stored. If so, remove it, and ${adviceFor(line, comment)}`
      : [];
  });
  return [...valueWarnings, ...commentWarnings].slice(0, WARNINGS_MAX);
}
