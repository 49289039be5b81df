// The simulated node:fs beside the real one.

import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from '@jest/globals';
import { createPrng } from '@robustmq/stdx/prng';
import { fsModule } from '../src/cluster/runtime/fs-module.js';
import { Machine } from '../src/cluster/runtime/machine.js';
import { Runtime } from '../src/cluster/runtime/runtime.js';

function simulated(seed: number) {
  const machine = new Machine(new Runtime({ prng: createPrng(seed), onError: () => {} }), 'node1', 1);
  return { machine, fs: fsModule(machine.newProcess()) as unknown as typeof fs };
}

const withFile = (files: typeof fs, path: string, flags: string, act: (fd: number) => unknown) => {
  const fd = files.openSync(path, flags);
  try {
    return act(fd);
  } finally {
    files.closeSync(fd);
  }
};

const CALLS: Record<string, (files: typeof fs, path: string, other: string) => unknown> = {
  write: (files, path) => files.writeFileSync(path, 'the first content'),
  create: (files, path) => files.writeFileSync(path, 'new', { flag: 'wx' }),
  append: (files, path) => files.appendFileSync(path, 'more'),
  overwrite: (files, path) => withFile(files, path, 'r+', (fd) => files.writevSync(fd, [Buffer.from('xy')], 30)),
  truncate: (files, path) => withFile(files, path, 'r+', (fd) => files.ftruncateSync(fd, 5)),
  read: (files, path) => files.readFileSync(path, 'latin1'),
  list: (files, path) => files.readdirSync(path, { recursive: true }).sort(),
  mkdir: (files, path) => files.mkdirSync(path),
  rename: (files, path, other) => other.startsWith(path) || path.startsWith(other) || files.renameSync(path, other),
  unlink: (files, path) => files.unlinkSync(path),
  rmdir: (files, path) => files.rmdirSync(path),
  remove: (files, path) => files.existsSync(path) && files.rmSync(path, { recursive: true }),
};

function outcomeOf(call: () => unknown) {
  try {
    return call();
  } catch (error) {
    // A path below a file counts as missing.
    return String((error as NodeJS.ErrnoException).code).replace('ENOTDIR', 'ENOENT');
  }
}

(process.platform === 'linux' ? it : it.skip)('returns the results and error codes of Linux', () => {
  const [prng, own] = [createPrng(1), simulated(1)];
  const root = fs.mkdtempSync(join(tmpdir(), 'robustmq-fs-'));
  try {
    for (let step = 0; step < 3_000; step++) {
      const [name, call] = prng.pick(Object.entries(CALLS));
      const [path, other] = [0, 1].map(() => prng.pick(['a', 'b', 'a/c', 'a/d', 'b/c']));
      const on = (files: typeof fs, base: string) => [
        name,
        path,
        other,
        outcomeOf(() => call(files, `${base}/${path}`, `${base}/${other}`)),
      ];
      expect(on(own.fs, '/tmp')).toEqual(on(fs, root));
    }
  } finally {
    fs.rmSync(root, { recursive: true });
  }
});

it('keeps what was synced in a power cut, and may lose other contents and names', () => {
  const survivors = Array.from({ length: 40 }, (_, seed) => {
    const { machine, fs: files } = simulated(seed);
    const sync = (path: string) => withFile(files, path, 'r', files.fsyncSync);
    for (const name of ['synced', 'content']) files.writeFileSync(`/tmp/${name}`, name);
    sync('/tmp/synced');
    sync('/tmp');
    files.writeFileSync('/tmp/name', 'name');
    sync('/tmp/name');
    machine.cutPower();
    return ['synced', 'content', 'name'].filter((name) => machine.disk.text(`/tmp/${name}`) === name).join();
  });
  expect(new Set(survivors)).toEqual(new Set(['synced', 'synced,content', 'synced,name', 'synced,content,name']));
});
