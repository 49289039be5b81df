// Loads the LevelDB addon from the executable's assets. dlopen() needs a file on a file system that allows execution.
import { closeSync, existsSync, openSync, unlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { getRawAsset } from 'node:sea';

/** Adds the addon's functions to `module.exports`. `database` is the directory of the first database to be opened. */
export function loadAddon(module, database) {
  const failures = [];
  for (const directory of [tmpdir(), existingAncestor(resolve(database))]) {
    try {
      return loadThrough(directory, module);
    } catch (error) {
      failures.push(`${directory}: ${error.message}`);
    }
  }
  throw new Error(
    `the executable must unpack it into a temporary file, and could not load it from there (${failures.join('; ')}). ` +
      'Set TMPDIR to a writable directory with free space that is not mounted noexec, and make sure that /proc is ' +
      'mounted. Or use the self-contained archive, which needs neither',
  );
}

const existingAncestor = (path) => (existsSync(dirname(path)) ? dirname(path) : existingAncestor(dirname(path)));

/**
 * The file loses its name before it is written, so nobody can replace it, and nothing is left behind. O_TMPFILE would
 * do the same, but not every file system has it.
 */
function loadThrough(directory, module) {
  const path = join(directory, `.robustmq-${crypto.randomUUID()}`);
  const fd = openSync(path, 'wx', 0o500);
  try {
    unlinkSync(path);
    writeFileSync(fd, new Uint8Array(getRawAsset('level.node')));
    process.dlopen(module, `/proc/self/fd/${fd}`); // stays open, because glibc identifies libraries by their path
  } catch (error) {
    closeSync(fd);
    throw error;
  }
}
