import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, it } from '@jest/globals';

const PRELUDE = `
interface Store { read(): Promise<void>; /** Never rejects. */ close(): Promise<void> }
declare const store: Store;
async function fails() { throw new Error('timeout'); }
async function caught() { try { await fails(); } catch {} }
async function escapes() { try { return fails(); } catch {} }
/** Never rejects. */ async function claims() { await fails(); }
async function passesOn(work: Promise<void>) { await work; }
async function* pages() { yield await store.read(); }
async function iterates() { for await (const _ of pages()); }
class Saver { #next = Promise.resolve(); begin() { this.#next = fails(); } save() { return this.#next; } }
declare function later(callback: () => void): void;`;

const REFUSED = [
  'void fails();',
  'void store.read();',
  'void fails().then(() => {});',
  'void fails().finally(() => {});',
  'void escapes();',
  'void claims();',
  'void passesOn(fails());',
  'void iterates();',
  'void new Saver().save();',
  'void Promise.all([caught(), fails()]);',
  'void new Promise((_, reject) => reject());',
  'fails().catch((error) => { throw error; });',
  'later(async () => { await fails(); });',
];

const ACCEPTED = [
  'void caught();',
  'void store.close();',
  'void fails().catch(() => {});',
  'void passesOn(caught());',
  'void Promise.allSettled([fails()]);',
  'void new Promise((resolve) => resolve(1));',
  'later(async () => { await caught(); });',
  '\n// Never rejects, because the store is in memory.\nif (store) void store.read();',
];

it('refuses exactly the discarded promises that can reject', () => {
  const directory = mkdtempSync(join(tmpdir(), 'rejections-'));
  try {
    const source = [PRELUDE, ...REFUSED, ...ACCEPTED].join('\n');
    writeFileSync(join(directory, 'sample.ts'), source);
    const program = fileURLToPath(new URL('../rejections/check.mjs', import.meta.url));
    const { status, stdout } = spawnSync(process.execPath, [program, directory], { encoding: 'utf8' });
    const lines = Array.from(stdout.matchAll(/:(\d+) {2}can reject/g), ([, line]) => Number(line));
    expect(lines.map((line) => source.split('\n')[line - 1])).toEqual(REFUSED);
    expect(status).toBe(1);
  } finally {
    rmSync(directory, { recursive: true });
  }
}, 120_000);
