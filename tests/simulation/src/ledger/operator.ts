// What happens to the deployment as a whole: restarts, reloads, backups, and the passage of time.

import type { DiscardCause } from '@robustmq/mqtt-broker';
import { assert } from '@robustmq/stdx/assert';
import { RESTART_MS } from '../brokers/sim-node.js';
import type { Account, Period } from './account.js';
import { type Action, DAY_MS, enabled } from './features.js';
import type { QueueDeps } from './queue-clients.js';
import { LONG_KEEP_MS, SESSION_EXPIRY_MS_MAX, STREAM_ROOT } from './settings.js';
import type { Workload } from './workload.js';

interface OperatorDeps extends QueueDeps {
  readonly workload: Workload;
}

const SHARDS_MAX = 4;
/** A backup that takes longer than the time between two faults would never finish. */
const FAULTY_BACKUPS_MAX = 2;
const DEAD_LETTER_KEEP_MS = 30 * DAY_MS;

export class Operator {
  readonly #deps: OperatorDeps;
  /** The time that has been skipped since each account was opened. */
  readonly #ages = new Map<Account, { uptimeMs: number; calendarMs: number }>();
  readonly #actions: readonly Action<OperatorDeps>[] = [
    {
      name: 'restart',
      needs: ['restarts'],
      run: async ({ prng, deployment }) => prng.pick(deployment.brokers).stop(),
    },
    { name: 'restart of all', needs: ['restarts'], run: () => this.#whileOff(() => {}) },
    {
      name: 'kill',
      needs: ['kills'],
      run: async ({ prng, deployment }) =>
        prng.pick(deployment.brokers).end(prng.pick(['process', 'power']), RESTART_MS),
    },
    { name: 'memory pressure', needs: ['memory pressure'], run: applyMemoryPressure },
    { name: 'raise shards', needs: ['more shards'], run: raiseShards },
    { name: 'change streams', needs: ['stream reloads'], run: changeStreams },
    {
      name: 'move stream to disk',
      needs: ['memory stream', 'stream reloads'],
      run: ({ deployment }) => this.#whileOff(() => (deployment.settings.memoryStreamStore = 'strict')),
    },
    { name: 'lower keep', needs: ['streams', 'lower retention'], run: () => this.#lowerKeep() },
    { name: 'restore', needs: ['backups'], run: () => this.#backUpAndRestore() },
    {
      name: 'downtime',
      needs: ['downtime'],
      run: ({ prng }) => this.#whileOff(() => this.#skipDowntime(prng.between(8, 25))),
    },
    { name: 'uptime', needs: ['uptime'], run: () => this.#skipUptime() },
    { name: 'clock ahead', needs: ['wrong clock'], run: () => this.#startWithClockError(21 * DAY_MS) },
    {
      name: 'clock unset',
      needs: ['wrong clock'],
      run: ({ deployment }) => this.#startWithClockError(-Date.UTC(2025, 11, 31) - deployment.calendarOffsetMs),
    },
  ];

  constructor(deps: OperatorDeps) {
    this.#deps = deps;
    deps.workload.onOpened.add((account) => this.#ages.set(account, { uptimeMs: 0, calendarMs: 0 }));
  }

  /** The time that the actions themselves take is additional. */
  async run(forMs: number): Promise<void> {
    const { deployment, prng, pause, say, count } = this.#deps;
    const actions = enabled(this.#actions, this.#deps).filter(({ name }) => name !== 'restore' || deployment.backups);
    for (let leftMs = forMs; leftMs > 0; ) {
      const pauseMs = prng.between(500, 8_000);
      leftMs -= pauseMs;
      await pause(pauseMs);
      if (actions.length === 0) continue;
      const { name, run } = prng.pick(actions);
      say('operator', name);
      count(name);
      await run(this.#deps);
    }
  }

  async #whileOff(act: () => unknown, how?: 'power'): Promise<void> {
    const { deployment, features, prng, pause } = this.#deps;
    await deployment.switchOff(how ?? (features.has('kills') && prng.chance(0.5) ? 'power' : 'shutdown'));
    await act();
    deployment.switchOn();
    while (deployment.serving.length === 0) await pause(100);
    deployment.startFaults();
  }

  /** Downtime justifies no discard by the server's own limits. Only a stream's `keep=` is calendar time. */
  #skipDowntime(days: number): void {
    this.#deps.deployment.skip(days * DAY_MS);
    this.#ageDeadLetters(days * DAY_MS);
  }

  #ageDeadLetters(ms: number): void {
    for (const [account, age] of this.#ages) {
      age.calendarMs += ms;
      if (age.calendarMs >= DEAD_LETTER_KEEP_MS) account.causes.add('deadLetterDeleted');
    }
  }

  async #skipUptime(): Promise<void> {
    const { deployment, workload, prng, world, pause } = this.#deps;
    const stepMs = prng.pick([2, 4]) * DAY_MS;
    for (let steps = prng.between(2, 5); steps > 0; steps--) {
      deployment.skip(stepMs);
      this.#ageDeadLetters(stepMs);
      for (const [account, age] of this.#ages) {
        age.uptimeMs += stepMs;
        if (age.uptimeMs >= SESSION_EXPIRY_MS_MAX)
          account.begin(world.nowMs, ['sessionExpiryLimit', 'retention']).toMs = world.nowMs + 1_000;
      }
      workload.distrust(world.nowMs);
      await pause(1_500);
    }
  }

  /** NTP corrects the clock after some seconds. A clock that was unset may instead be right at the next start. */
  async #startWithClockError(errorMs: number): Promise<void> {
    const { deployment, prng, pause } = this.#deps;
    await this.#whileOff(() => deployment.setClockError(errorMs));
    this.#ageDeadLetters(Math.max(0, errorMs));
    await pause(prng.between(1_000, 6_000));
    if (errorMs < 0) this.#ageDeadLetters(-errorMs); // they were stored with the wrong date
    if (errorMs < 0 && prng.chance(0.5)) await this.#whileOff(() => deployment.setClockError(0));
    else deployment.setClockError(0);
  }

  async #lowerKeep(): Promise<void> {
    const { deployment, ledger, workload, world, prng, pause } = this.#deps;
    const { settings } = deployment;
    const periods: Period[] = [];
    const causes: DiscardCause[] = ['operator', 'retention'];
    const affect = (account: Account) =>
      account.root === STREAM_ROOT && periods.push(account.begin(world.nowMs, causes));
    ledger.accounts.forEach(affect);
    workload.onOpened.add(affect);
    for (const keepMs of [3_000, LONG_KEEP_MS]) {
      settings.stream &&= { ...settings.stream, keepMs };
      await deployment.reload();
      await pause(prng.between(500, 5_000));
    }
    await deployment.commandAll(async ({ streams }) => {
      while (streams.status.pending) await pause(500);
    });
    workload.onOpened.delete(affect);
    for (const period of periods) period.toMs = world.nowMs;
  }

  async #backUpAndRestore(): Promise<void> {
    const { deployment, ledger, workload, world, prng, pause } = this.#deps;
    const { backups } = deployment;
    assert(backups !== undefined, 'the machines can be backed up');
    let [fromMs, recordedUntilMs] = [0, 0];
    let attempts = 0;
    do {
      if (++attempts > FAULTY_BACKUPS_MAX) deployment.stopFaults();
      await pause(RESTART_MS);
      [fromMs, recordedUntilMs] = [world.nowMs, deployment.recordedUntilMs];
    } while (!(await backups.create()));
    await pause(prng.pick([0, 2_000]));
    const held = await backups.heldAfterRetention();
    await this.#whileOff(async () => {
      this.#skipDowntime(prng.pick([0, 0, 10]));
      await backups.restore();
      // These entries stand for records, and may be newer than the backup.
      for (const [queue, messages] of held)
        ledger.onDiscard({ discard: { queue, messages, isExact: false }, process: 'original', atMs: world.nowMs });
      ledger.onRestore({ fromMs, toMs: world.nowMs }, recordedUntilMs);
      // Until a queue is declared again, its worker forms an ordinary group.
      for (const { causes } of workload.distrust(fromMs)) causes.add('sessionEnded').add('rejected');
    }, 'power');
  }
}

async function applyMemoryPressure({ deployment, prng, pause }: OperatorDeps): Promise<void> {
  deployment.memoryPressure = prng.pick(['high', 'critical'] as const);
  await pause(prng.between(200, 1_500));
  deployment.memoryPressure = 'normal';
}

function raiseShards({ deployment }: OperatorDeps): Promise<void> {
  deployment.settings.shards = Math.min(SHARDS_MAX, deployment.settings.shards + 1);
  return deployment.reload();
}

/** Adds, renames or removes the streams. Replays need theirs, because nothing else stores their messages. */
function changeStreams({ deployment, features, prng }: OperatorDeps): Promise<void> {
  const { settings } = deployment;
  const name = prng.pick(['first', 'second', ...(features.has('replays') ? [] : [undefined])]);
  settings.stream = name === undefined ? undefined : { name, keepMs: LONG_KEEP_MS };
  if (features.has('dead letters')) settings.deadLetterStream = prng.pick(['letters', undefined]);
  return deployment.reload();
}
