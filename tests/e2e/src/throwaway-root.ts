// A disposable copy of this machine: an in-memory overlay of the root file system, in private mount, network and PID
// namespaces. Nothing that runs inside can change the real root, or outlive the test.

import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmdirSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Typed } from './manual.js';

const NAMESPACES = ['--mount', '--net', '--pid', '--fork', '--kill-child'];

/** $1 is the mount point, and $2 a directory that appears read-only as /package. */
const MOUNT = `
  mount -t tmpfs tmpfs "$1" && cd "$1" && mkdir upper work root
  mount -t overlay overlay -o lowerdir=/,upperdir=upper,workdir=work root
  mount -t proc proc root/proc
  for directory in dev run tmp; do mount -t tmpfs tmpfs root/$directory; done
  for device in null zero random urandom; do touch root/dev/$device && mount --bind /dev/$device root/dev/$device; done
  ln -s /proc/self/fd root/dev/fd && ln -s fd/0 root/dev/stdin
  mkdir -p root/package && mount --bind -o ro "$2" root/package
  ip link set lo up`;

/** Removes Node and RobustMQ, if this machine has them, and frees uid 1000. apt starts faster without its lists. */
const STRIP = `
  dpkg --purge robustmq 2>/dev/null
  rm -rf /usr/bin/node /usr/local/bin/node /usr/local/bin/np[mx] /usr/local/lib/node_modules /usr/sbin/policy-rc.d
  rm -rf /etc/robustmq /var/lib/robustmq /var/backups/robustmq /opt/robustmq /opt/node_modules /home/node /data /backup
  rm -rf /var/lib/apt/lists/*
  sed -i -E '/^(node|robustmq):|^[^:]*:x:1000:/d' /etc/passwd /etc/group /etc/shadow /etc/gshadow`;

export function canCreateRoot(): boolean {
  const probe = mkdtempSync(join(tmpdir(), 'robustmq-root-'));
  const { status } = spawnSync('unshare', [...NAMESPACES, 'sh', '-ec', MOUNT, 'sh', probe, '/etc']);
  rmdirSync(probe);
  return status === 0;
}

export class ThrowawayRoot {
  readonly #mountPoint = mkdtempSync(join(tmpdir(), 'robustmq-root-'));
  readonly #init: ChildProcess;

  private constructor(packages: string) {
    // bash is PID 1: it reaps orphans, and ends the namespaces when its input closes.
    const script = `${MOUNT}\necho mounted\nread -r _`;
    this.#init = spawn('unshare', [...NAMESPACES, 'bash', '-ec', script, 'bash', this.#mountPoint, packages]);
  }

  static async create(packages: string): Promise<ThrowawayRoot> {
    const root = new ThrowawayRoot(packages);
    await new Typed(root.#init).until(/^mounted$/m);
    await root.run(STRIP);
    return root;
  }

  /** Starts a shell script as root in /package, without a terminal or input. */
  start(script: string): Typed {
    const namespaces = `/proc/${this.#init.pid}/ns`;
    const enter = [`--mount=${namespaces}/mnt`, `--net=${namespaces}/net`, `--pid=${namespaces}/pid_for_children`];
    const command = ['chroot', join(this.#mountPoint, 'root'), 'sh', '-ec', `cd /package\n${script}`];
    const env = { PATH: '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin', HOME: '/root' };
    return new Typed(spawn('nsenter', [...enter, ...command], { env, stdio: ['ignore', 'pipe', 'pipe'] }));
  }

  /** Returns the script's output. Rejects if it fails. */
  async run(script: string): Promise<string> {
    const started = this.start(script);
    const { code } = await started.ended;
    if (code !== 0) throw new Error(`${script}\nexited with ${code}:\n${started.output}`);
    return started.output;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const closed = once(this.#init, 'close');
    this.#init.stdin?.end();
    await closed;
    rmdirSync(this.#mountPoint);
  }
}
