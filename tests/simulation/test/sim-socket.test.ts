import { describe, expect, it } from '@jest/globals';
import { type SimHost, SimWorld } from '@robustmq/meta-raft/testing';
import type { ClientTransport } from '@robustmq/mqtt-broker';
import { createPrng } from '@robustmq/stdx/prng';
import { SimNetwork } from '../src/brokers/sim-network.js';

const PORT = 7;
const host = (id: number): SimHost => ({ id, rate: 1, wallOffsetMs: 0, life: 0, pausedUntilMs: 0 });

/** Returns two connected machines, and the data that each has received. */
async function connected() {
  const world = new SimWorld();
  const network = new SimNetwork(world, createPrng(1));
  const [one, other] = [host(1), host(2)];
  const heard = { one: [] as string[], other: [] as string[] };
  const listen = (end: ClientTransport, into: string[]) =>
    end.open({
      onBytes: (bytes) => void into.push(bytes.toString()),
      onDrain: () => {},
      onEnd: () => void into.push('end'),
      onClose: () => void into.push('closed'),
    });
  network.listen(other, PORT, (end) => listen(end, heard.other));
  const dialled = network.dial({ from: one, to: 2, port: PORT });
  await world.runUntil(100);
  const end = await dialled;
  if (end === 'refused') throw new Error('nobody listens');
  listen(end, heard.one);
  return { world, network, one, other, heard, end };
}

describe('a connection between simulated machines', () => {
  it('preserves byte order across a partition and a pause', async () => {
    const { world, network, other, heard, end } = await connected();
    network.cut((from) => from === 1);
    end.write(Buffer.from('a'));
    await world.runUntil(1_000);
    expect(heard.other).toEqual([]);
    other.pausedUntilMs = 5_000;
    network.cut(() => false);
    end.write(Buffer.from('b'));
    await world.runUntil(4_999);
    expect(heard.other).toEqual([]);
    await world.runUntil(5_001);
    expect(heard.other.join('')).toBe('ab');
  });

  it('delivers the bytes that a killed process had written, and then the close', async () => {
    const { world, network, one, heard, end } = await connected();
    end.write(Buffer.from('last'));
    network.ended(one, 'process');
    one.life++;
    await world.runUntil(1_000);
    expect(heard).toEqual({ one: [], other: ['last', 'closed'] });
  });

  it('is silent when the processes at both ends have exited', async () => {
    const { world, network, one, other, end } = await connected();
    end.write(Buffer.from('last'));
    for (const host of [one, other]) {
      network.ended(host, 'process');
      host.life++;
    }
    await world.runUntil(1_000);
    const { events } = world;
    await world.runUntil(60_000);
    expect(world.events).toBe(events);
  });

  it('is refused if nothing listens on the port', async () => {
    const { world, network, one } = await connected();
    const dialled = network.dial({ from: one, to: 2, port: PORT + 1 });
    await world.runUntil(1_000);
    expect(await dialled).toBe('refused');
  });
});
