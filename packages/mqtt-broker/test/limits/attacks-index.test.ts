// Attacks that have affected other brokers. Each attack has a test, with `[attack 7]` in a comment above it. After an
// attack the server must still serve other clients, and must have leaked no memory.

import { existsSync, readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, it } from '@jest/globals';

const ROOT = fileURLToPath(new URL('../../../..', import.meta.url));

/** The first is attack 1. */
const ATTACKS = [
  'A packet of 256 MB, announced before anybody is let in',
  'A first packet that is no CONNECT, with a great length',
  'Lengths of five bytes, cut short, or 0',
  'Texts and bytes that end before their length, inside properties',
  'A property twice',
  'A property of another packet',
  'A hundred thousand user properties, in small pieces',
  'Topics without a letter, of 64 KiB, of thousands of levels',
  'Topics that start with $',
  'Text that is no text',
  'Wildcards in client ids and user names, for access rules',
  'Shared and nested filters around access rules',
  'A filter that is denied beside one that is allowed',
  'A filter wider than what is allowed',
  'A will to a topic its client may not publish to',
  "What is retained or waits, after the reader's rights are gone",
  "A half-flow of QoS 2, after the publisher's rights are gone",
  'A topic that is rewritten after it was judged',
  "The broker's own topics",
  'Control characters that become commands elsewhere',
  'The client id of another user',
  'Two clients with one id that throw each other out',
  'Names such as `__proto__`',
  'Floods of QoS 2 packet ids, and of their release',
  'QoS 2 on two connections of one session',
  'Acknowledgements for what was not sent',
  'Packets of a server',
  'Maxima of 0, tiny ones, and more than was allowed',
  'Floods of connections, silent ones, slow ones, and logins that hang',
  'Sessions and wills of ever new client ids',
  'Clients that do not read',
  'One packet that makes thousands',
  'Explosions of filters and levels',
  'Memory that refused packets leave behind',
  'User names and passwords that are empty, or not there',
  'Passwords compared by a prefix, or without case',
  'Tokens without a signature, of another, or expired',
  'Services that are down, or answer nonsense; hooks that throw',
  'Parameters smuggled into a question over HTTP',
  'Parameters smuggled into SQL or LDAP',
  'Configuration that fails open',
  'TLS that does not verify, and certificates that do not load',
  'WebSocket: subprotocol, origin, text, size',
  'PROXY headers of strangers',
  'Dashboards',
  'Ports between nodes',
  'Backups that escape their directory',
  'Plugins that are uploaded',
  'Rules that call inner addresses',
  'Damaged and readable files',
  'Times beyond what timers hold',
  'Logs that clients write, or flood',
  'Secrets in what is shown',
  'A poisoned message that stays retained or queued',
  'Limits that one listener forgets',
];

/** Why an attack does not apply, by attack number. */
const NOTHING_TO_TRY: Readonly<Record<number, string>> = {
  40: 'no user store speaks either',
  47: 'nothing is unpacked, a snapshot of metadata is one file of one format',
  48: 'nothing is uploaded',
  49: 'no message makes the server call anybody',
};

function testFiles(): string[] {
  const folders = ['packages', 'tests', 'apps'].flatMap((workspace) =>
    readdirSync(path.join(ROOT, workspace)).flatMap((name) =>
      ['src', 'test'].map((folder) => path.join(ROOT, workspace, name, folder)),
    ),
  );
  return folders.filter(existsSync).flatMap((folder) =>
    readdirSync(folder, { recursive: true, encoding: 'utf8' })
      .filter((name) => name.endsWith('.test.ts'))
      .map((name) => path.join(folder, name)),
  );
}

it('every attack has a test, or a reason why it does not apply', () => {
  const tried = new Set(
    testFiles()
      .filter((file) => file !== fileURLToPath(import.meta.url))
      .flatMap((file) => [...readFileSync(file, 'utf8').matchAll(/\[attack (\d+)\]/g)])
      .map(([, number]) => Number(number)),
  );
  const numbers = ATTACKS.map((_, i) => i + 1);
  expect(numbers.filter((number) => !tried.has(number) && !(number in NOTHING_TO_TRY))).toEqual([]);
  expect([...tried].filter((number) => !numbers.includes(number))).toEqual([]);
});
