// Runs programs on one broker. They run concurrently, so that they can share its restarts.

import { assert } from '@robustmq/stdx/assert';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Program, Step } from './program.js';
import { RecordingClient } from './recording-client.js';

export interface RestartableBroker {
  readonly port: number;
  restart(): Promise<void>;
}

/** Returns the transcript of each program: a line `STEP CLIENT: PACKETS` for each client that received something. */
export async function runPrograms(programs: readonly Program[], broker: RestartableBroker): Promise<string[][]> {
  const runs = programs.map((program, index) => new Run(program, `p${index}`, broker.port));
  while ((await Promise.all(runs.map((run) => run.proceed()))).includes('restart')) await broker.restart();
  return runs.map(({ transcript }) => transcript);
}

class Run {
  readonly transcript: string[] = [];
  readonly #program: Program;
  readonly #prefix: string;
  readonly #port: number;
  readonly #clients = new Map<string, RecordingClient>();
  #next = 0;

  constructor(program: Program, prefix: string, port: number) {
    this.#program = program;
    this.#prefix = prefix;
    this.#port = port;
  }

  async proceed(): Promise<'restart' | 'done'> {
    for (const [name, client] of this.#clients) await this.#end(name, client);
    for (const step of this.#program.slice(this.#next)) {
      this.#next++;
      if (step === 'restart') return step;
      await this.#perform(step).catch((error: unknown) => {
        throw new Error(`step ${this.#next} of ${JSON.stringify(this.#program)}: ${errorMessage(error)}`);
      });
    }
    for (const client of this.#clients.values()) client.destroy();
    this.#clients.clear();
    return 'done';
  }

  async #perform([name, ...actions]: Step): Promise<void> {
    const [first] = actions;
    const former = this.#clients.get(name);
    const client =
      first?.cmd === 'connect'
        ? new RecordingClient(this.#port, this.#prefix, name, first.protocolVersion ?? 4)
        : former;
    assert(client, 'a client begins with CONNECT');
    await client.perform(actions);
    if (former !== undefined && former !== client) await this.#end(`former ${name}`, former);
    this.#clients.set(name, client);
    if (first?.cmd === 'cut') await this.#clients.get(first.watcher)?.untilMessage();
    await client.flush();
    for (const [other, connection] of this.#clients) {
      if (connection !== client) await connection.flush();
      this.#record(other, connection);
    }
  }

  async #end(name: string, client: RecordingClient): Promise<void> {
    await client.untilClosed();
    this.#record(name, client);
  }

  #record(name: string, client: RecordingClient): void {
    const packets = client.take();
    if (packets !== '') this.transcript.push(`${this.#next} ${name}: ${packets}`);
  }
}
