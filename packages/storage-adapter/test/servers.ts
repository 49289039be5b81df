// Utilities that start real servers for the tests of external backends.

import { type ChildProcess, spawnSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import net from 'node:net';
import { assert } from '@robustmq/stdx/assert';
import { eventually } from '@robustmq/stdx/internal/waits';

export function isInstalled(program: string): boolean {
  return spawnSync(program, ['--version'], { stdio: 'ignore' }).status === 0;
}

/** Prints why tests are skipped. */
export function skipAloud(what: string, reason: string): void {
  process.stderr.write(`skipped: ${what}: ${reason}\n`);
}

/** Suspends a process. Its other threads run until one has handled SIGSTOP, so this waits for all of them on Linux. */
export function suspend(child: ChildProcess): void {
  const tasks = `/proc/${child.pid}/task`;
  if (!child.kill('SIGSTOP') || !existsSync(tasks)) return;
  const hasStopped = (task: string) => {
    try {
      return /\) [TZX] /.test(readFileSync(`${tasks}/${task}/stat`, 'latin1'));
    } catch {
      return true; // the thread has exited
    }
  };
  const untilMs = performance.now() + 10_000;
  while (!readdirSync(tasks).every(hasStopped))
    if (performance.now() > untilMs) throw new Error(`process ${child.pid} did not stop`);
}

/** Returns a port that is currently free. */
export async function freePort(): Promise<number> {
  const server = net.createServer();
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const { port } = server.address() as net.AddressInfo; // it listens on TCP
  await new Promise((resolve) => server.close(resolve));
  return port;
}

const POLLING = { intervalMs: 50, timeoutMs: 60_000 };

/** Waits until a newly started server responds. */
export async function whenItListens(port: number, answers: () => boolean | Promise<boolean>): Promise<void> {
  await eventually(async () => assert(await answers(), `a server answers on port ${port}`), POLLING);
}

/** Polls until an external condition holds. */
export async function until(holds: () => Promise<boolean>): Promise<void> {
  await eventually(async () => assert(await holds(), `this never held: ${holds}`), POLLING);
}

/**
 * A TCP proxy to a server. It can go silent, keeping connections open without delivering data. It can also delay data
 * and deliver it after the sender is gone, or route new connections elsewhere.
 */
export class SilentWay implements Disposable {
  readonly #server: net.Server;
  readonly #sockets = new Set<net.Socket>();
  readonly #late = new Map<net.Socket, Buffer[]>();
  leadsTo: number;
  state: 'open' | 'silent' | 'late' = 'open';
  /** Data that contains this text is delivered, and then the proxy goes silent. */
  lastWord: string | undefined;

  private constructor(port: number) {
    this.leadsTo = port;
    this.#server = net.createServer((near) => {
      const far = net.connect(this.leadsTo, '127.0.0.1');
      for (const [from, to] of [
        [near, far],
        [far, near],
      ] as const) {
        this.#sockets.add(from);
        from.on('data', (bytes) => {
          if (this.state === 'open') to.write(bytes);
          if (this.state === 'late' && to === far) this.#late.set(far, [...(this.#late.get(far) ?? []), bytes]);
          if (this.lastWord !== undefined && bytes.includes(this.lastWord)) this.state = 'silent';
        });
        from.on('error', () => {}); // 'close' notifies the other side
        from.on('close', () => {
          if (!this.#late.has(to)) to.destroy();
        });
      }
    });
  }

  static async to(port: number): Promise<SilentWay> {
    const way = new SilentWay(port);
    await new Promise<void>((resolve) => way.#server.listen(0, '127.0.0.1', resolve));
    return way;
  }

  get isSomethingLate(): boolean {
    return this.#late.size > 0;
  }

  /** Closes all connections on the client side. The server still receives their delayed data. */
  breakOff(): void {
    for (const socket of this.#sockets) if (!this.#late.has(socket)) socket.destroy();
  }

  /** Delivers the delayed data, and resolves when the server has responded. */
  async deliver(): Promise<void> {
    await Promise.all(
      [...this.#late].map(async ([far, words]) => {
        const answered = new Promise((resolve) => far.once('data', resolve));
        for (const bytes of words) far.write(bytes);
        await answered;
      }),
    );
  }

  get port(): number {
    return (this.#server.address() as net.AddressInfo).port; // it listens on TCP
  }

  [Symbol.dispose](): void {
    this.close();
  }

  close(): void {
    for (const socket of this.#sockets) socket.destroy();
    this.#server.close();
  }
}
