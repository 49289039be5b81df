// Computes the Node options and the environment that launcher.sh computes, for a machine that may have no shell.
import { accessSync, constants, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { heapMib, VALUES } from '../launcher-values.mjs';

/** `root` contains proc/ and sys/. Throws if ROBUSTMQ_MEMORY_LIMIT_MIB is invalid. */
export function launchSettings(given, root = '/') {
  const limit = given.ROBUSTMQ_MEMORY_LIMIT_MIB;
  if (limit && !/^[1-9]\d{0,7}$/.test(limit)) throw new Error(VALUES.INVALID_LIMIT);
  const memory = limit ? Number(limit) : availableMib(root);
  const isKnown = Number.isFinite(memory);
  const setsHeap = isKnown && !/max.(old.space|heap).size/.test(`${given.NODE_OPTIONS} ${given.ROBUSTMQ_NODE_OPTIONS}`);
  const small = setsHeap && memory <= VALUES.SMALL_MEMORY_MIB ? ` ${VALUES.SMALL_MEMORY_OPTIONS}` : '';
  const options = [given.ROBUSTMQ_NODE_OPTIONS ?? VALUES.NODE_OPTIONS + small];
  if (setsHeap) options.unshift(`--max-old-space-size=${Math.floor(heapMib(memory))}`);

  const env = { ...given, ...(isKnown && { ROBUSTMQ_MEMORY_LIMIT_MIB: String(memory) }) };
  env.UV_THREADPOOL_SIZE ||= VALUES.THREADS;
  env.MALLOC_MMAP_THRESHOLD_ ||= VALUES.MMAP_THRESHOLD;
  if (!env.NODE_COMPILE_CACHE && isPrivate(env.HOME)) env.NODE_COMPILE_CACHE = prepareCompileCache(env.HOME);
  return { options, env };
}

/** The smallest of the machine's memory and the limits of the process's cgroups, or Infinity if none is known. */
function availableMib(root) {
  const [, totalKib = Infinity] = /^MemTotal: +(\d+)/.exec(readIfPossible(join(root, 'proc/meminfo'))) ?? [];
  const limits = [totalKib * 1024];
  const mount = join(root, 'sys/fs/cgroup');
  for (const [, controllers, group] of readIfPossible(join(root, 'proc/self/cgroup')).matchAll(/^\d+:(.*?):(.*)$/gm)) {
    if (controllers === '') limits.push(...limitsOf(mount, group, ['memory.max', 'memory.high']));
    // memory.stat includes the ancestors that a container cannot see, such as its ECS task.
    if (controllers.split(',').includes('memory'))
      limits.push(...limitsOf(join(mount, 'memory'), group, ['memory.limit_in_bytes', 'memory.stat']));
  }
  return Math.floor(Math.min(...limits) / 2 ** 20);
}

/** The limits in these files of a cgroup and of its ancestors, in bytes. A longer number means unlimited. */
function limitsOf(mount, group, files) {
  return group
    .split('/')
    .flatMap((_, depth, names) => files.map((file) => join(mount, ...names.slice(0, depth + 1), file)))
    .flatMap((path) => /^(?:hierarchical_memory_limit )?(\d{1,15})$/m.exec(readIfPossible(path))?.[1] ?? [])
    .map(Number);
}

function readIfPossible(path) {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return '';
  }
}

/** Node runs the cached code of whoever can write there. */
function isPrivate(path) {
  try {
    accessSync(path, constants.W_OK);
    const { uid, mode } = statSync(path);
    return uid === process.geteuid() && (mode & (constants.S_IWGRP | constants.S_IWOTH)) === 0;
  } catch {
    return false;
  }
}

function prepareCompileCache(home) {
  const cache = join(home, VALUES.COMPILE_CACHE);
  try {
    const bytes = readdirSync(cache, { recursive: true }).reduce(
      (sum, file) => sum + statSync(join(cache, file)).size,
      0,
    );
    if (bytes >= VALUES.COMPILE_CACHE_KIB * 1024) rmSync(cache, { recursive: true, force: true });
  } catch {
    // It does not exist yet, or another process is writing to it.
  }
  return cache;
}
