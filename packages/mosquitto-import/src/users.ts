// Reads a password_file, and writes the users of an import in the same format.

import { parsePasswordFile } from '@robustmq/mqtt-broker/access';
import type { Report, Source } from './report.js';

export interface User {
  readonly username: string;
  readonly hash: string;
  readonly source: Source;
}

export function readPasswordFile(text: string, file: string, report: Report): User[] {
  const users = new Map<string, User>();
  const ambiguous = new Set<string>();
  for (const [index, line] of text.split('\n').entries()) {
    const source = { file, number: index + 1, text: line };
    if (line.startsWith('#') || line.trim() === '') continue;
    const [username = '', hash = ''] = line.split(':', 2).map((field) => field.replace(/^[ \t]+|[ \t\r]+$/g, ''));
    if (username === '' || !hash.startsWith('$')) {
      const remedy = 'hash plain-text passwords with mosquitto_passwd -U, or add the user with "users add"';
      report.add('skipped', `not NAME:HASH; ${remedy}`, source);
    } else if (users.has(username) && users.get(username)?.hash !== hash) {
      report.add('skipped', `user ${username} has two different passwords; add the user with "users add"`, source);
      ambiguous.add(username);
    } else {
      users.set(username, { username, hash, source });
    }
  }
  return [...users.values()].filter(({ username }) => !ambiguous.has(username));
}

/** Returns the lines of a password file. Omits a user if parsing the line would not yield exactly that user. */
export function passwordLines(users: readonly User[], report: Report): string[] {
  return users.flatMap(({ username, hash, source }) => {
    const line = `${username}:${hash}\n`;
    if (isReadBack(line, username)) return [line];
    report.add(
      'skipped',
      `user ${username}: the name or the hash is not supported; add the user with "users add"`,
      source,
    );
    return [];
  });
}

function isReadBack(line: string, username: string): boolean {
  try {
    const parsed = parsePasswordFile('', line);
    return parsed.size === 1 && parsed.has(username);
  } catch {
    return false;
  }
}
