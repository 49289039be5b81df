// The order of a stream's messages, while the brokers learn of an append or a change at different times.

import { configurationOf } from '../configuration.js';
import { shapeLinks } from '../slow-links.js';
import { type Scenario, WAIT_MS_MAX } from './stage.js';

const DAY_SECONDS = 86_400;
const TWO_BROKERS = { nodes: [['meta'], ['journal'], ['broker'], ['broker']], ids: 'explicit' } as const;

export const STREAMS: Readonly<Record<string, Scenario>> = {
  /** One broker needs seconds for each stage of the change, because it is far from the metadata. */
  'stalled-change-of-streams': async (stage) => {
    const { run } = stage;
    const parts = stage.install({ ...TWO_BROKERS, settings: { 'streams.moved.filter': 'moved/#' } });
    const { cluster } = parts;
    const [meta, slow, fast] = [cluster.node(1), cluster.node(3), cluster.node(4)];
    for (const node of cluster.nodes) node.start();
    const away = await stage.connect(parts, fast, 'reader', DAY_SECONDS);
    for (const filter of ['moved/#', 'stays']) await away.subscribe(filter, 1);
    away.disconnect();
    const device = await stage.connect(parts, fast, 'device');
    await run.expect('both brokers serve', () => slow.isReady(), WAIT_MS_MAX);
    const sent: string[] = [];
    const publish = async () => {
      const payload = `reading ${sent.length}`;
      if ((await device.publish({ topic: 'moved/1', payload, qos: 1 })) === 0) sent.push(payload);
    };
    await publish();
    shapeLinks(cluster, [meta, slow], { mbit: 20, roundTripMs: 2_000 });
    let isComplete = false;
    const publishing = async () => {
      for (; !isComplete; await run.pause(500)) await publish();
    };
    const other = await stage.connect(parts, fast, 'other');
    const publishingOther = async () => {
      for (; !isComplete; await run.pause(500)) {
        const reason = await run.within(1_000, other.publish({ topic: 'stays', payload: 'other', qos: 1 }));
        await run.expect('a topic that stays is not held', () => reason === 0);
      }
    };
    await Promise.all([
      configurationOf(cluster).apply(fast), // without the stream
      stage.logs([fast], /a stream change is complete/).finally(() => (isComplete = true)),
      publishing(),
      publishingOther(),
    ]);
    const reader = await stage.connect(parts, fast, 'reader', DAY_SECONDS);
    const readings = () => reader.got.filter((payload) => payload !== 'other');
    await run.expect('all readings arrive', () => readings().length >= sent.length, WAIT_MS_MAX);
    await run.expect('the topic that has moved keeps its order', () => `${readings()}` === `${sent}`);
  },

  /** The subscriber's broker is far from the journal, so it learns of an append long after the publisher. */
  'replay-from-latest': async (stage) => {
    const { run } = stage;
    const parts = stage.install({ ...TWO_BROKERS, settings: { 'streams.sensors.filter': 'sensors/#' } });
    const { cluster } = parts;
    const [journal, far, near] = [cluster.node(2), cluster.node(3), cluster.node(4)];
    for (const node of cluster.nodes) node.start();
    const publisher = await stage.connect(parts, near, 'publisher');
    const subscriber = await stage.connect(parts, far, 'subscriber');
    shapeLinks(cluster, [journal, far], { mbit: 20, roundTripMs: 160 });
    await publisher.publish({ topic: 'sensors/1', payload: 'before', qos: 1 });
    await subscriber.subscribe('$replay/latest/sensors/#', 1);
    await publisher.publish({ topic: 'sensors/1', payload: 'after', qos: 1 });
    await run.expect('a later message arrives', () => subscriber.got.includes('after'), 2_000);
    await run.expect('no earlier message arrives', () => `${subscriber.got}` === 'after');
  },
};
