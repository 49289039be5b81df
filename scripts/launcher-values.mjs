// The values that the launchers and the executable share.

/**
 * The heap limit for a memory limit, both in MiB. Node limits its heap to 4 GiB on any machine. The heap gets three
 * quarters of the memory, less 256 MiB for caches and code. Up to 1 GiB it gets half, and at least 256 MiB, as in Node.
 * The body must also be a shell expression.
 */
export const heapMib = (memory) => (memory > 1024 ? (memory * 3) / 4 - 256 : memory > 512 ? memory / 2 : 256);

export const VALUES = {
  // The young generation holds in-flight messages; with the default 16 MiB, they survive a scavenge and are copied. Its
  // initial size is large too, because growing from 1 MiB causes constant collections when many clients connect at
  // startup. V8 gets one helper thread, because four would starve the event loop on a small machine.
  NODE_OPTIONS: '--min-semi-space-size=16 --max-semi-space-size=32 --v8-pool-size=1',
  // A small container cannot spare 64 MiB for the young generation.
  SMALL_MEMORY_MIB: 512,
  SMALL_MEMORY_OPTIONS: '--min-semi-space-size=8 --max-semi-space-size=8',
  // libuv's pool of 4 threads is shared by disk I/O, DNS and cryptography. A slow fsync must not block the rest.
  THREADS: '16',
  // glibc returns buffers of this size to the system as soon as they are freed. By default it raises the threshold to
  // the largest freed buffer, and then never releases the memory that slow consumers used.
  MMAP_THRESHOLD: '131072',
  // Commands, and Node 22.1 and newer, cache compiled code in this directory below HOME, which speeds up startup. It is
  // used only if the current user owns HOME, because root may have that of another user, who could inject code.
  COMPILE_CACHE: '.cache/robustmq/compiled',
  // The cache is cleared at this size, because each installation adds its own files.
  COMPILE_CACHE_KIB: 65536,
  // The commands that start a server. They do not run through launcher-command.mjs, because the bytecode of a server
  // would slow down the other commands. Nor do arguments that begin with a flag, because one of these may follow.
  SERVER_COMMANDS: 'start|run|serve',
  INVALID_LIMIT: 'ROBUSTMQ_MEMORY_LIMIT_MIB must be a number of MiB without a unit, such as 2048',
};

/**
 * NODE_OPTIONS may not contain this option, so its default is built into the executable. V8 lowers it to
 * --max-semi-space-size.
 */
export const BUILT_IN_OPTION = /--min.semi.space.size=\d+/g;
