import { expect, it } from '@jest/globals';
import { catchUp } from './startup-catch-up.js';
import { DriverTestCluster } from './testing/driver-test-cluster.js';

/**
 * A leader, and a follower that needs a snapshot of 300 chunks at 30 ms each. `beforePart` gets each chunk's number.
 */
async function withOneBehind(beforePart: (part: number) => void = () => {}) {
  const cluster = await DriverTestCluster.start([1, 2, 3]);
  const { clock } = cluster;
  const leader = await cluster.leader();
  const [away] = cluster.nodes.filter((node) => node !== leader);
  if (!away) throw new Error('there are two followers');
  await away.kill();
  for (let i = 0; i < 300; i++) await cluster.settled(leader.group.propose(Buffer.from(`${i}`)));
  const snapshot = leader.state.snapshot.bind(leader.state);
  leader.state.snapshot = async () => {
    const whole = await snapshot();
    const chunks = async function* () {
      let part = 0;
      for await (const chunk of whole.chunks()) {
        await new Promise<void>((resolve) => clock.setTimer(30, resolve));
        beforePart(++part);
        yield chunk;
      }
    };
    return { ...whole, chunks };
  };
  await cluster.restart(away.id);
  return { cluster, leader, away };
}

it('a node waits for a large snapshot only while it makes progress', async () => {
  const { cluster, leader, away } = await withOneBehind();
  const { clock } = cluster;
  const said: unknown[] = [];
  const onProgress = (text: unknown) => said.push(text);
  const options = { clock, silenceMsMax: 1_000, readMsMax: 500, signal: undefined, onProgress };
  const caughtUp = catchUp([away.group], options).then(() => away.state.commands.length);
  await cluster.pass(5_000);
  await cluster.settled(leader.group.propose(Buffer.from('meanwhile')));
  expect(await cluster.settled(caughtUp)).toBe(301);
  expect(said.length).toBeGreaterThanOrEqual(8);
  expect(said).toContain('receiving a metadata snapshot, 0 MiB so far');

  await away.kill();
  await cluster.restart(away.id);
  cluster.wires.isolate(away.id);
  const begunMs = clock.now();
  await expect(cluster.settled(catchUp([away.group], options))).rejects.toMatchObject({ code: 'DEADLINE' });
  expect(clock.now() - begunMs).toBeLessThanOrEqual(2_000);
});

it('a node stops waiting if every snapshot is aborted', async () => {
  const { cluster, away } = await withOneBehind((part) => {
    if (part === 20) throw new Error('the connection is cut');
  });
  const options = { clock: cluster.clock, silenceMsMax: 5_000, readMsMax: 500, signal: undefined, onProgress() {} };
  await expect(cluster.settled(catchUp([away.group], options))).rejects.toThrow('was aborted');
});
