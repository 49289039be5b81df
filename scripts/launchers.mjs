// Writes the launchers of a program from launcher.sh and launcher.mjs, with the values that they share.
import { chmodSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';

const SHARED = {
  // An expression in both languages, of the memory limit in MiB. Node limits its heap to 4 GiB on any machine. The heap
  // gets three quarters of the memory, less 256 MiB for caches and code. Up to 1 GiB it gets half, and at least
  // 256 MiB, as in Node.
  HEAP_MIB: 'memory > 1024 ? memory * 3 / 4 - 256 : memory > 512 ? memory / 2 : 256',
  // The young generation holds in-flight messages; with the default 16 MiB, they survive a scavenge and are copied. Its
  // initial size is large too, because growing from 1 MiB causes constant collections when many clients connect at
  // startup. V8 gets one helper thread, because four would starve the event loop on a small machine.
  NODE_OPTIONS: '--min-semi-space-size=16 --max-semi-space-size=32 --v8-pool-size=1',
  // libuv's pool of 4 threads is shared by disk I/O, DNS and cryptography. A slow fsync must not block the rest.
  THREADS: '16',
  INVALID_LIMIT: 'ROBUSTMQ_MEMORY_LIMIT_MIB must be a number of MiB without a unit, such as 2048',
};

export function writeLaunchers(app) {
  const values = { ...SHARED, APP: app };
  const targets = { 'launcher.mjs': `dist/${app}.launcher.mjs`, 'launcher.sh': `dist/bin/${app}` };
  mkdirSync('dist/bin', { recursive: true });
  for (const [template, target] of Object.entries(targets)) {
    const text = readFileSync(new URL(template, import.meta.url), 'utf8');
    writeFileSync(
      target,
      text.replace(/__([A-Z_]+)__/g, (_, name) => values[name]),
    );
    chmodSync(target, 0o755);
  }
}
