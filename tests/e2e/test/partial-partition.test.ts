// The two followers of a three-node cluster cannot reach each other, while numbered messages flow. PARTITION_SECONDS=600
// prolongs the partition, which otherwise ends as soon as the cluster has adapted to it.

import { afterEach, expect, it } from '@jest/globals';
import { systemClock } from '@robustmq/stdx/clock';
import { CheckedLoad } from '../src/checked-load.js';
import { cleanUp } from '../src/clients.js';
import { eventually as poll } from '../src/eventually.js';
import { environmentOf, Links, outsideHostOf } from '../src/links.js';
import { runCommand } from '../src/server-process.js';
import { ServingTogether } from '../src/serving-together.js';

const NODES = [1, 2, 3];
const PARTITION_MS = Number(process.env['PARTITION_SECONDS'] ?? 0) * 1000;

afterEach(cleanUp);

const eventually = (assertions: () => Promise<void>) => poll(assertions, { intervalMs: 1000 });

it(
  'reports a partial partition, keeps the node that bridges it, and loses nothing',
  async () => {
    await using cluster = await ServingTogether.prepare(NODES);
    const ports = new Map(NODES.map((node) => [node, Number(cluster.grpcOf(node).split(':')[1])]));
    await using links = await Links.open(ports);
    const settingsOf = (node: number) => ({
      ...Object.fromEntries(NODES.map((peer) => [`meta.peers.${peer}`, `${outsideHostOf(peer)}:${ports.get(peer)}`])),
      advertise_host: outsideHostOf(node),
      'mqtt.cluster.message_shards': '8',
    });
    await Promise.all(NODES.map((node) => cluster.run(node, settingsOf(node), { env: environmentOf(node) })));
    await cluster.expectLinks('grpc');
    const token = await runCommand(['tokens', 'add', 'test', '--role', 'admin', '--data-path', cluster.pathOf(1)]);
    const headers = { authorization: `Bearer ${token.stdout.trim()}`, 'content-type': 'application/json' };
    const call = async (node: number, path: string, body?: object) => {
      const request = { headers, ...(body && { method: 'POST', body: JSON.stringify(body) }) };
      return JSON.parse(await (await fetch(`http://${cluster.http.get(node)}${path}`, request)).text());
    };
    const allReport = (toleratedNodeFailures: number, brokenLinks: unknown) =>
      eventually(async () => {
        for (const node of NODES)
          expect(await call(node, '/status')).toMatchObject({ faultTolerance: { toleratedNodeFailures }, brokenLinks });
      });
    await using load = await CheckedLoad.start(cluster.addresses, 1, { pauseMs: 1000, window: 2 });
    await load.allGoOn();
    await allReport(1, []);
    const { leader } = (await call(1, '/status')).metadata;
    const [a, b] = NODES.filter((node) => node !== leader);
    const sumOfShards = async (field: string): Promise<number> =>
      (await call(leader, '/api/v2/journal/shards')).items.reduce(
        (sum: number, shard: Record<string, number>) => sum + Number(shard[field]),
        0,
      );

    links.set('silent', ({ from, to }) => from !== leader && to !== leader);
    const endMs = systemClock.now() + PARTITION_MS;
    // No node has noticed the partition yet. A busy one may respond with 503, but must never stop.
    await eventually(async () => {
      const refusal = await call(leader, `/api/v2/nodes/${leader}/stop`, { whenSafe: true });
      expect(refusal).toMatchObject({ status: 409, unsafe: 'temporary' });
    });
    const broken = expect.arrayContaining([
      { fromNodeId: a, toNodeId: b, port: 'grpc' },
      { fromNodeId: b, toNodeId: a, port: 'grpc' },
    ]);
    await allReport(0, broken);
    expect((await call(leader, '/api/v2/alarms')).items).toContainEqual(
      expect.objectContaining({ message: expect.stringContaining(`Nodes ${a} and ${b} cannot reach each other`) }),
    );
    await load.allGoOn();
    const settled = await sumOfShards('segmentCount');
    do await load.allGoOn();
    while (systemClock.now() < endMs);
    await allReport(0, broken);
    const added = (await sumOfShards('segmentCount')) - settled;
    expect(added).toBeLessThanOrEqual(await sumOfShards('replicationFactor'));

    links.set('open', () => true);
    await allReport(1, []);
    await eventually(async () => {
      expect(await sumOfShards('underReplicatedSegments')).toBe(0);
      expect(await call(leader, '/api/v2/stats')).toMatchObject({ readyNodes: 3 });
    });
    await load.allGoOn();
    const report = await load.end();
    if (PARTITION_MS > 0) process.stderr.write(`${JSON.stringify({ ...report, segments: { settled, added } })}\n`);
    expect(report.faults).toEqual([]);
    for (const { text, lines } of NODES.map((node) => cluster.serverOf(node)))
      expect([text, ...lines.filter(({ msg }) => msg.includes('MaxListenersExceededWarning'))]).toEqual(['']);
  },
  300_000 + PARTITION_MS,
);
