// A node whose CA is removed from the files of its running peers loses its open connections to them.

import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, expect, it } from '@jest/globals';
import { newAuthority } from '../../../packages/node-runtime/test/test-ca.js';
import { cleanUp, connect, received } from '../src/clients.js';
import { eventually } from '../src/eventually.js';
import { ServingTogether } from '../src/serving-together.js';

afterEach(cleanUp);

it('cuts off the nodes of a removed CA, and no others', async () => {
  await using cluster = await ServingTogether.prepare([1, 2, 3]);
  const [kept, removed] = [await newAuthority('kept'), await newAuthority('removed')];
  const files = [await kept.issue('node 1'), await kept.issue('node 2'), await removed.issue('node 3')] as const;
  const [keptPem, removedPem] = [await readFile(files[0].ca, 'utf8'), await readFile(files[2].ca, 'utf8')];
  const caOf = (node: number) => join(cluster.directory, `ca-${node}.pem`);
  await Promise.all(
    files.map(async ({ cert, key }, index) => {
      await writeFile(caOf(index + 1), `${keptPem}\n${removedPem}`);
      return cluster.run(index + 1, { 'grpc.tls.cert': cert, 'grpc.tls.key': key, 'grpc.tls.ca': caOf(index + 1) });
    }),
  );
  const subscriber = await connect(cluster.urlOf(2), {});
  await subscriber.subscribeAsync('t', { qos: 1 });
  const inbox = received(subscriber);
  const readiness = async (node: number) => (await fetch(`http://${cluster.http.get(node)}/health/ready`)).status;
  await eventually(async () => expect(await readiness(3)).toBe(200));

  for (const node of [1, 2]) await writeFile(caOf(node), keptPem);
  for (const node of [1, 2]) process.kill(cluster.serverOf(node).pid, 'SIGHUP');
  await eventually(async () => expect(await readiness(3)).toBe(503));
  await (await connect(cluster.urlOf(1), {})).publishAsync('t', 'afterwards', { qos: 1 });
  expect(await inbox.until((payloads) => payloads.length > 0)).toContain('afterwards');
}, 120_000);
