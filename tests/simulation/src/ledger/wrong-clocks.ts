// Gives all machines or one broker a wrong clock, by a step or at a boot, and corrects it while they run or are stopped.
// Crashes and partitions go on meanwhile. timed-items.ts has the checks.

import { RESTART_MS } from '../brokers/sim-node.js';
import type { BrokerMachine } from './deployment.js';
import { DAY_MS, HOUR_MS } from './features.js';
import type { QueueDeps } from './queue-clients.js';
import { INTERVAL_MS, MARGIN_MS, TimedItems } from './timed-items.js';
import type { Workload } from './workload.js';

const MINUTE_MS = 60_000;
/** Each error of all machines exceeds INTERVAL_MS if it is ahead, and stays after 2026 if it is behind. */
const ERRORS_MS = {
  all: [-30 * MINUTE_MS, -8 * HOUR_MS, -90 * DAY_MS, 8 * HOUR_MS, 365 * DAY_MS, 3_300 * DAY_MS],
  one: [-5 * MINUTE_MS, -8 * HOUR_MS, 5 * MINUTE_MS, 8 * HOUR_MS, 365 * DAY_MS],
};
/** Longer than the grace of a client's own Session Expiry Interval, and far shorter than that of a stream. */
const UNNOTICED_MS = HOUR_MS;
const FAULTY_MS = 6_000;
/** A node without faults has detected and stored a step after this time. */
const STORED_MS = 2_000;

interface WrongClocksDeps extends QueueDeps {
  readonly workload: Workload;
}

interface Mishap {
  readonly name: string;
  readonly errorMs: number;
  readonly begins: 'step' | 'boot';
  /** Undefined for all machines. */
  readonly machine: BrokerMachine | undefined;
}

export class WrongClocks {
  readonly #deps: WrongClocksDeps;
  readonly #items: TimedItems;

  constructor(deps: WrongClocksDeps) {
    this.#deps = deps;
    this.#items = new TimedItems(deps);
  }

  /** All clocks are right afterwards. */
  async run(): Promise<void> {
    const { deployment, workload, prng } = this.#deps;
    workload.isPaused = true;
    await this.#calm();
    for (let number = 1, last = prng.between(1, deployment.wrongClocksMax); number <= last; number++)
      await this.#play(this.#draw(), number);
  }

  /** Starts all machines once more, and lets the intervals of the items pass. */
  async finish(): Promise<void> {
    const { deployment, say } = this.#deps;
    say('operator', 'starts with the right clock');
    await this.#restart(undefined);
    await this.#calm();
    const items = this.#items;
    items.rightSinceMs = deployment.trueTimeMs;
    await items.checkNewTimestamp();
    await this.#skip(items.firstEndMs - 2 * MARGIN_MS - deployment.trueTimeMs);
    await items.check('shortly before the first interval ends');
    await this.#skip(items.rightSinceMs + INTERVAL_MS + MARGIN_MS - deployment.trueTimeMs);
    // A timer that fires late waits for the packets that are pending, and a check would renew the session meanwhile.
    await this.#deps.pause(STORED_MS);
    await items.check('a full interval after a start with the right clock');
  }

  #draw(): Mishap {
    const { deployment, prng, serving } = this.#deps;
    // Only active-active brokers compare their clocks.
    const machine = serving === 'together' && prng.chance(0.6) ? prng.pick(deployment.brokers) : undefined;
    if (prng.chance(0.2)) return { name: 'boot in 1970', errorMs: -deployment.trueTimeMs, begins: 'boot', machine };
    const errorMs = prng.pick(ERRORS_MS[machine ? 'one' : 'all']);
    const begins = prng.chance(0.7) ? 'boot' : 'step';
    return { name: `${begins} ${errorMs > 0 ? 'ahead' : 'behind'}`, errorMs, begins, machine };
  }

  async #play({ name, errorMs, begins, machine }: Mishap, number: number): Promise<void> {
    const { deployment, workload, ledger, world, prng, pause, say, count } = this.#deps;
    const items = this.#items;
    const on = machine?.host.id;
    const peer = machine && prng.pick(deployment.brokers.filter((one) => one !== machine)).host.id;
    const seemsLater = machine === undefined && begins === 'boot' && errorMs > 0;
    const setError = (ms: number) => deployment.setClockError(ms, on);
    const [lamp, device] = [`lamp ${number}`, `device ${number}`];

    const [{ client }] = await Promise.all([
      items.connectDevice(device, on),
      items.create(`before ${number}`),
      items.retain(lamp, 'on'),
    ]);
    await pause(STORED_MS);
    const what = `${name} of ${machine ? `machine ${on}` : 'all'}`;
    say('operator', `${what}, by ${Math.round(errorMs / MINUTE_MS)} min`);
    count(name);
    if (machine) count('skewed nodes');
    ledger.haveClocksDiffered ||= machine !== undefined;
    if (seemsLater) items.excuse('expiring value', 'delay');
    if (begins === 'boot') await this.#restart(machine, () => setError(errorMs));
    else setError(errorMs);
    await this.#calm();
    client.leave();
    await items.retainWithDelay(lamp, 'off', prng.pick([on, peer]));
    // A broker that starts in a partition has not measured its peer's clock, and may take the message for a late one.
    const delayedMs = world.nowMs;
    if (machine) void pause(2 * STORED_MS).then(() => ledger.hasKillSince(delayedMs) && items.forgetLastWord(lamp));

    const ahead = deployment.serving.filter(({ node }) => machine && (node === machine) === errorMs > 0);
    workload.isPaused = false;
    deployment.startFaults('often');
    await Promise.all([items.create(`during ${number}`, on), pause(FAULTY_MS)]);
    workload.isPaused = true; // its backlogs stay, and the rest of the time would only add to the cost
    await this.#calm();
    const hasEndedInFaults = ahead.some(({ hasEnded }) => hasEnded);
    if (prng.chance(0.5)) await this.#crashUnderDevices(number, { machine, peer });
    // A broker that starts while it hears no peer cannot tell its lead from downtime.
    const isAlone = ahead.some(({ hasEnded }) => hasEnded) && (hasEndedInFaults || deployment.brokers.length === 2);
    if (isAlone) items.excuse('expiring value', 'delay');
    const isUnnoticed = prng.chance(0.25);
    if (isUnnoticed) {
      say('operator', 'does not notice for an hour');
      if (seemsLater) items.excuse('session');
      await this.#skip(UNNOTICED_MS);
    }
    await items.check(`after a ${what}`, { seemsLater });
    if (on !== undefined && peer !== undefined && errorMs > 0)
      await items.checkShortExpiry(`brief ${number}`, { from: peer, to: on });

    const correction = prng.pick(['corrected while running', 'corrected while stopped']);
    say('operator', `the clock is ${correction}`);
    count(correction);
    // A clock that has passed the time from which it was set back looks right, so its correction looks like downtime.
    const hasCaughtUp = isUnnoticed && errorMs < 0 && -errorMs <= UNNOTICED_MS;
    if (hasCaughtUp && correction === 'corrected while stopped') items.age(-errorMs);
    if (correction === 'corrected while stopped') await this.#restart(machine, () => setError(0));
    else setError(0);
    await this.#calm();
    await items.retainWithDelay(`during ${number} value`, 'replaced');
  }

  /** One device stays away after the crash, and one returns at once. */
  async #crashUnderDevices(
    number: number,
    { machine, peer }: { readonly machine: BrokerMachine | undefined; readonly peer: number | undefined },
  ): Promise<void> {
    const { deployment, prng, pause, say } = this.#deps;
    const [crashing, other] = prng.chance(0.5) ? [machine?.host.id, peer] : [peer, machine?.host.id];
    const names = [`lost device ${number}`, `moving device ${number}`] as const;
    const devices = await Promise.all(names.map((name) => this.#items.connectDevice(name, crashing)));
    await pause(STORED_MS);
    say('operator', `restarts ${crashing ? `machine ${crashing}` : 'all'} with the wrong clock`);
    await this.#restart(deployment.brokers.find(({ host }) => host.id === crashing));
    for (const { client } of devices) client.leave();
    await this.#items.reconnectDevice(names[1], other);
    await this.#calm();
  }

  async #restart(machine: BrokerMachine | undefined, whileOff?: () => void): Promise<void> {
    const { deployment, prng } = this.#deps;
    if (machine) machine.end('power', RESTART_MS);
    else await deployment.switchOff(prng.chance(0.7) ? 'power' : 'shutdown');
    whileOff?.();
    if (machine === undefined) deployment.switchOn();
  }

  async #skip(ms: number): Promise<void> {
    this.#deps.deployment.skip(ms);
    await this.#calm();
  }

  /** Stops the faults, and waits for the brokers. */
  async #calm(): Promise<void> {
    const { deployment, serving, pause } = this.#deps;
    deployment.stopFaults();
    const expected = serving === 'together' ? deployment.brokers.length : 1;
    do {
      while (deployment.serving.length < expected) await pause(100);
      await pause(STORED_MS);
    } while (deployment.serving.length < expected);
  }
}
