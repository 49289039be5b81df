#!/usr/bin/env node
// node packages/journal-engine/test/crash-cycles.mjs kill|power-cut|power-cut-without-sync [--cycles N]
//
// Repeatedly interrupts a process that appends to a real disk, and reads the directory with another process. No
// acknowledged record may be lost, changed or duplicated, and no offset may be reused.
//   kill                    kill -9, which preserves the page cache. 100 cycles by default.
//   power-cut               Shuts down ext4 on a loop device without flushing (the ioctl of its own crash tests), which
//                           loses unsynced data. 20 cycles. Needs root and loop devices.
//   power-cut-without-sync  A power cut with a disk that only pretends to sync. It must lose data.
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { parseArgs } from 'node:util';
import { build } from 'esbuild';

const { positionals, values } = parseArgs({ allowPositionals: true, options: { cycles: { type: 'string' } } });
const [mode = 'kill'] = positionals;
const isCut = mode !== 'kill';
const cycles = Number(values.cycles ?? (mode === 'kill' ? 100 : mode === 'power-cut' ? 20 : 3));
const IMAGE_MIB = 512;
// EXT4_IOC_SHUTDOWN with EXT4_GOING_FLAGS_NOLOGFLUSH.
const SHUTDOWN =
  'import fcntl,os,struct,sys; fcntl.ioctl(os.open(sys.argv[1],os.O_RDONLY),0x8004587D,struct.pack("I",2))';

const scratch = mkdtempSync(join(tmpdir(), 'robustmq-crash-cycles-'));
const mountPoint = join(scratch, 'disk');
const image = join(scratch, 'image');
process.on('exit', () => {
  if (isCut) spawnSync('umount', ['-l', mountPoint]);
  rmSync(scratch, { recursive: true, force: true });
});
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(130));

mkdirSync(mountPoint);
if (isCut) makeDisk();
const [load, dump] = await Promise.all(['append-load', 'dump-records'].map(bundled));
const places = [join(mountPoint, 'data'), join(scratch, 'meta')];

const acknowledged = new Map();
let lost = 0;
for (let cycle = 0; cycle < cycles && lost === 0; cycle++) {
  await loadAndStop(cycle, 200 + ((cycle * 397) % 2000));
  if (isCut) cutPower();
  lost += await verify();
  if (cycle % 10 === 9) console.log(`${cycle + 1} cycles, ${acknowledged.size} acknowledged, ${lost} lost or wrong`);
}
console.log(`${mode}: ${acknowledged.size} acknowledged, ${lost} lost or wrong`);
process.exit((mode === 'power-cut-without-sync') === lost > 0 ? 0 : 1);

function makeDisk() {
  const refuse = (why) => {
    console.log(`skipped: ${mode}, because ${why}`);
    process.exit(0);
  };
  if (process.getuid?.() !== 0) refuse('only root can mount');
  execFileSync('truncate', ['-s', `${IMAGE_MIB}M`, image]);
  if (spawnSync('mkfs.ext4', ['-q', '-F', image]).status !== 0) refuse('mkfs.ext4 is not there');
  if (!mount()) refuse('a loop device cannot be mounted here');
  if (spawnSync('python3', ['-c', 'import fcntl']).status !== 0) refuse('python3 is not there, which makes the ioctl');
}

function mount() {
  return spawnSync('mount', ['-o', 'loop', image, mountPoint]).status === 0;
}

/** The process must already be stopped, because a sync in flight during the cut could succeed and be acknowledged. */
function cutPower() {
  execFileSync('umount', [mountPoint]);
  if (!mount()) throw new Error('the disk does not come back');
}

async function bundled(name) {
  const outfile = join(scratch, `${name}.mjs`);
  await build({
    entryPoints: [join(import.meta.dirname, `${name}.ts`)],
    outfile,
    bundle: true,
    platform: 'node',
    format: 'esm',
    conditions: ['@robustmq/source'],
    external: ['level'],
    logLevel: 'error',
    banner: { js: "import { createRequire } from 'node:module'; const require = createRequire(import.meta.url);" },
  });
  return outfile;
}

/** Appends until this run has the given number of acknowledgements, then suspends and kills the process. */
async function loadAndStop(life, appends) {
  const sync = mode === 'power-cut-without-sync' ? 'claims' : 'syncs';
  const child = spawn(process.execPath, [load, ...places, String(life), sync], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  let seen = 0;
  for await (const { place, value } of records(child.stdout)) {
    if (acknowledged.has(place)) throw new Error(`${place} was given twice`);
    acknowledged.set(place, value);
    if (++seen !== appends) continue;
    if (isCut) {
      child.kill('SIGSTOP');
      while (!/\) T /.test(readFileSync(`/proc/${child.pid}/stat`, 'utf8')));
      execFileSync('python3', ['-c', SHUTDOWN, mountPoint]);
    }
    child.kill('SIGKILL');
  }
  if (child.signalCode === null && child.exitCode === null) await once(child, 'exit');
  if (child.signalCode !== 'SIGKILL') throw new Error(`the load ended by itself with ${child.exitCode}`);
}

/**
 * Returns the number of missing, changed or duplicated acknowledged records. All count if the journal does not open.
 */
async function verify() {
  const child = spawn(process.execPath, [dump, ...places], { stdio: ['ignore', 'pipe', 'inherit'] });
  const left = new Map(acknowledged);
  const seen = new Set();
  let wrong = 0;
  for await (const { place, value } of records(child.stdout)) {
    if ((left.get(place) ?? value) !== value || seen.has(value)) wrong++;
    seen.add(value);
    left.delete(place);
  }
  if (child.exitCode === null) await once(child, 'exit');
  return left.size + wrong;
}

/** A line that a kill has truncated has no final dot. */
async function* records(input) {
  for await (const line of createInterface({ input })) {
    const [shard, offset, value, whole] = line.split(' ');
    if (whole === '.') yield { place: `${shard} ${offset}`, value };
  }
}
