// More sessions expire together than a broker deletes at once, and it crashes meanwhile.

import { assert } from '@robustmq/stdx/assert';
import { at } from '@robustmq/stdx/at';
import type { Release } from '../../simulator.mjs';
import { form, heal } from '../healing.js';
import type { StartBroker } from '../ledger-deployment.js';
import { withLoweredBounds } from './lowered-bounds.js';
import { type Scenario, type Stage, WAIT_MS_MAX } from './stage.js';

/** Replaces the bound of limits/bounded-tasks.ts, which a simulated fleet would take long to exceed. */
const BOUND = 2;
const DEVICES = 60;
const EXPIRY_SECONDS = 20;
const DAY_SECONDS = 86_400;

export const MASS_EXPIRY: Readonly<Record<string, Scenario>> = {
  'mass-expiry': (stage) =>
    withLoweredBounds(stage.release, [[/(return this\.#inProgress===)256\b/, BOUND]], (release) =>
      expireThroughCrash(stage, release),
    ),
};

async function expireThroughCrash(stage: Stage, release: Release): Promise<void> {
  const { run, prng } = stage;
  const parts = stage.install({ releases: [release] });
  const { cluster, traffic } = parts;
  const node = prng.pick(cluster.nodes);
  let stats = () => ({ sessions: 0, sessionsExpired: 0 });
  const observing =
    (start: StartBroker): StartBroker =>
    async (...given) => {
      const broker = await start(...given);
      stats = () => broker.stats;
      return broker;
    };
  node.globals = () => ({ wrapStartBroker: observing });
  await form(cluster);
  const other = at(cluster.othersThan(node), 0);
  const watcher = await stage.connect(parts, other, 'watcher', DAY_SECONDS);
  await watcher.subscribe('state/#', 1);
  const names = Array.from({ length: DEVICES }, (_, number) => `device ${number}`);
  const devices = [];
  for (const [number, clientId] of names.entries()) {
    // Every second will is due a moment before its session expires, and the others with it.
    const will = { topic: `state/${clientId}`, payload: clientId, delaySeconds: EXPIRY_SECONDS - (number % 2) };
    const device = await traffic.connect(node, { clientId, expirySeconds: EXPIRY_SECONDS, resumes: true, will });
    assert(device !== undefined, 'a healthy node accepts a client');
    await device.subscribe('commands', 1);
    devices.push(device);
  }
  for (const device of devices) device.leave();
  await run.pause(1000);
  await watcher.publish({ topic: 'commands', payload: 'queued', qos: 1 });
  await run.pause(EXPIRY_SECONDS * 1000 - 2000);

  const crashAfter = prng.between(1, DEVICES / 2);
  let inProgressMost = 0;
  const hasProgressed = (): boolean => {
    const { sessions, sessionsExpired } = stats();
    inProgressMost = Math.max(inProgressMost, sessionsExpired - (DEVICES - sessions));
    return DEVICES - sessions >= crashAfter;
  };
  await run.until(hasProgressed, WAIT_MS_MAX, 1);
  await run.expect('the expiries reach their bound', () => inProgressMost >= BOUND);
  await run.expect('other sessions wait for their turn', () => stats().sessionsExpired < DEVICES);
  run.tell(node.name, 'crashes while sessions expire');
  node.restart(prng.pick(['SIGKILL', 'power cut'] as const));
  await heal(cluster);

  const areExpired = async (): Promise<boolean> => {
    const { exit, text } = await other.command('clients list --offline', { isQuiet: true });
    return exit === 0 && !text.includes('device');
  };
  await run.expect('all sessions expire', () => run.until(areExpired, WAIT_MS_MAX, 5000));
  await run.expect('each will arrives once', () => `${watcher.got.toSorted()}` === `${names.toSorted()}`, WAIT_MS_MAX);
  const returned = await Promise.all(names.map((name) => stage.connect(parts, other, name, DAY_SECONDS)));
  await run.pause(2000);
  await run.expect('no expired session is resumed', () => returned.every(({ got }) => got.length === 0));
}
