// Transfers that take longer than every timeout, because the links between the nodes are slow.

import { at } from '@robustmq/stdx/at';
import { MiB } from '@robustmq/stdx/byte-size';
import { transferMs } from '../../brokers/sim-link.js';
import type { ClusterNode } from '../cluster-node.js';
import { form, heal } from '../healing.js';
import { expectProgress, LARGE_MESSAGE, SATURATION, shapeLinks } from '../slow-links.js';
import { TAKEN_OVER } from './partitions.js';
import { type Parts, type Scenario, type Stage, WAIT_MS_MAX } from './stage.js';

const NARROW = { mbit: 5, roundTripMs: 30 };
/** By then, the writers of a new cluster have been balanced. */
const BALANCED_MS = 15_000;
const DAY_SECONDS = 86_400;

async function formed(stage: Stage): Promise<Parts & Record<'writer' | 'second' | 'third', ClusterNode>> {
  const parts = stage.install();
  await form(parts.cluster);
  await stage.run.pause(BALANCED_MS);
  const replicas = await parts.cluster.replicas();
  return { ...parts, writer: at(replicas, 0), second: at(replicas, 1), third: at(replicas, 2) };
}

function carriedBytes({ run }: Stage, from: ClusterNode, to: ClusterNode): number {
  return run.runtime.network.links.get(`${from.machine.address}>${to.machine.address}`)?.carriedBytes ?? 0;
}

/** Leaves an offline session, and returns a function that resumes it on a node and waits for one message. */
async function offlineDevice(stage: Stage, parts: Parts, node: ClusterNode) {
  const device = await stage.connect(parts, node, 'device', DAY_SECONDS);
  await device.subscribe('firmware', 1);
  device.disconnect();
  return async (on: ClusterNode, withinMs: number): Promise<void> => {
    const resumed = await stage.connect(parts, on, 'device', DAY_SECONDS);
    await stage.run.expect('the device gets the large message', () => resumed.got.length > 0, withinMs);
  };
}

const firmware = (bytes: number) => ({ topic: 'firmware', payload: 'image', bytes, qos: 1 }) as const;

export const SLOW_LINKS: Readonly<Record<string, Scenario>> = {
  'large-message-on-narrow-links': async (stage) => {
    const parts = await formed(stage);
    const { cluster, writer, second, third } = parts;
    shapeLinks(cluster, cluster.nodes, NARROW);
    await Promise.all([
      expectProgress(parts, { ...LARGE_MESSAGE, shape: NARROW, from: second, to: third }),
      stage.reports([third], new RegExp(`link from node ${writer.id} to node ${third.id} is too slow`)),
    ]);
    const sentOnce = (bytes: number) => bytes < 1.1 * LARGE_MESSAGE.bytes;
    await stage.run.expect('the append is sent once', () => sentOnce(carriedBytes(stage, second, writer)));
    await stage.run.expect('a replica and a reader get it once each', () =>
      sentOnce(carriedBytes(stage, writer, third) / 2),
    );
    await heal(cluster);
  },

  'saturated-link': async (stage) => {
    const parts = await formed(stage);
    const { cluster, writer, second } = parts;
    const shape = { mbit: 5, roundTripMs: 2 };
    shapeLinks(cluster, [writer, second], shape);
    await expectProgress(parts, { ...SATURATION, shape, from: writer, to: second });
  },

  // The messages are stored first, because a persistent session needs them too.
  'saturated-link-behind-storage': async (stage) => {
    const parts = await formed(stage);
    const { cluster, writer, second } = parts;
    const archive = await stage.connect(parts, writer, 'archive', DAY_SECONDS);
    await archive.subscribe('load/#', 1);
    archive.disconnect();
    const shape = { mbit: 5, roundTripMs: 2 };
    shapeLinks(cluster, [writer, second], shape);
    await expectProgress(parts, { ...SATURATION, rounds: 2, shape, from: writer, to: second });
  },

  'collapsing-link': async (stage) => {
    const parts = await formed(stage);
    const { cluster, writer, second } = parts;
    const shape = { mbit: 0.5, roundTripMs: 2 };
    shapeLinks(cluster, [writer, second], { ...shape, mbit: 200 });
    const collapse = async () => {
      await stage.run.until(() => carriedBytes(stage, writer, second) > 12 * MiB, WAIT_MS_MAX, 10);
      const widen = shapeLinks(cluster, [writer, second], shape);
      await stage.run.pause(150_000);
      widen();
    };
    await Promise.all([expectProgress(parts, { ...SATURATION, shape, from: writer, to: second }), collapse()]);
    const isEviction = (line: string) => TAKEN_OVER.test(line);
    await stage.run.expect(
      'nobody is evicted',
      () => !cluster.nodes.some(({ server }) => server?.lines.some(isEviction)),
    );
  },

  // Only one follower has the record, so the takeover and the repair must move it over narrow links.
  'takeover-on-narrow-links': async (stage) => {
    const parts = await formed(stage);
    const { cluster, writer, second, third } = parts;
    const fetch = await offlineDevice(stage, parts, second);
    shapeLinks(cluster, [writer, third], NARROW);
    shapeLinks(cluster, [second, third], NARROW);
    const uploader = await stage.connect(parts, second, 'uploader');
    await uploader.publish(firmware(LARGE_MESSAGE.bytes));
    const start = writer.hold('power cut');
    await fetch(third, WAIT_MS_MAX);
    start();
    await heal(cluster);
  },

  'slow-replica-beside-a-fast-quorum': async (stage) => {
    const parts = await formed(stage);
    const { run } = stage;
    const { cluster, writer, third } = parts;
    await offlineDevice(stage, parts, writer);
    const shape = { mbit: 1, roundTripMs: 30 };
    shapeLinks(cluster, [writer, third], shape);
    const uploader = await stage.connect(parts, writer, 'uploader');
    const reason = await run.within(1_000, uploader.publish(firmware(LARGE_MESSAGE.bytes)));
    await run.expect('the fast quorum acknowledges at once', () => reason === 0);
    const hasRolled = async () =>
      /journal_replicated_rolls_total\S* [1-9]/.test((await writer.getText('/metrics')) ?? '');
    await run.expect('the writer gives the slow replica up', hasRolled, transferMs(LARGE_MESSAGE.bytes, shape) / 4);
  },
};
