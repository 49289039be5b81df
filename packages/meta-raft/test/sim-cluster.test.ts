import { describe, expect, it } from '@jest/globals';
import type { MetaError } from '../src/index.js';
import { IDS, SimCluster } from './sim-cluster.js';

describe('three nodes on simulated disks', () => {
  it('lose no acknowledged write, whichever node dies', async () => {
    const cluster = new SimCluster();
    await cluster.start(1, 2, 3);
    const acknowledged: string[] = [];
    const put = async (key: string) => {
      await cluster.put(key, key);
      acknowledged.push(key);
    };
    for (const round of [1, 2, 3, 4]) {
      for (const i of IDS) await put(`round ${round}, ${i}`);
      const victim = await cluster.leader();
      await cluster.kill(victim);
      await put(`round ${round} without ${victim}`);
      await cluster.start(victim);
    }
    for (const id of IDS) {
      const { kvs } = await cluster.settled(cluster.service(id).client.range({ prefix: '' }));
      expect(kvs.map(({ key }) => key)).toEqual([...acknowledged].sort());
    }
  }, 30_000);

  it('recover from a simultaneous power loss', async () => {
    const cluster = new SimCluster();
    await cluster.start(1, 2, 3);
    const revision = await cluster.put('k', 'v');
    for (const id of IDS) await cluster.kill(id);
    await cluster.start(1, 2, 3);
    expect(await cluster.settled(cluster.service(3).client.get('k'))).toMatchObject({ modRevision: revision });
  }, 30_000);

  it('serve no stale read from a partitioned leader', async () => {
    const cluster = new SimCluster();
    await cluster.start(1, 2, 3);
    const old = await cluster.leader();
    await cluster.put('k', 'old');
    cluster.wires.isolate(old);
    const read = cluster.service(old).client.get('k');
    await cluster.put('k', 'new', old);
    const local = await cluster.settled(cluster.service(old).client.get('k', { consistency: 'serializable' }));
    expect(local?.value.toString()).toBe('old');
    await cluster.clock.advanceAndSettle(1300); // two election timeouts: by then it knows that it is alone
    expect(cluster.service(old).isReady()).toBe(false);
    cluster.wires.heal();
    expect((await cluster.settled(read))?.value.toString()).toBe('new');
  }, 30_000);

  it('send a snapshot to a node that was offline for longer than the log covers', async () => {
    const cluster = new SimCluster({ entriesMax: 50, bytesMax: 1 << 20, entriesKept: 10 });
    await cluster.start(1, 2, 3);
    const leader = await cluster.leader();
    const [away = 1] = IDS.filter((id) => id !== leader);
    await cluster.kill(away);
    const lease = await cluster.settled(cluster.service(leader).client.grantLease(60_000));
    for (let i = 0; i < 150; i++) await cluster.put(`key ${i % 40}`, `${i}`);
    expect(cluster.service(leader).status().firstIndex).toBeGreaterThan(50);
    await cluster.start(away);
    const everything = await cluster.settled(cluster.service(leader).client.range({ prefix: '' }));
    expect(await cluster.settled(cluster.service(away).client.range({ prefix: '' }))).toEqual(everything);
    expect(cluster.service(away).status().firstIndex).toBeGreaterThan(50);
    // It can lead with the snapshot, including its leases, and restart from it.
    await cluster.kill(away);
    await cluster.start(away);
    await cluster.kill(leader);
    await cluster.put('after', 'x');
    expect(
      await cluster.settled(cluster.service(await cluster.leader()).client.keepLeaseAlive(lease.id)),
    ).toMatchObject({
      ttlMs: 60_000,
    });
    expect(cluster.failures.size).toBe(0);
  }, 30_000);

  it('transfer leadership if the leader is low on disk, and keep writing', async () => {
    const cluster = new SimCluster();
    await cluster.start(1, 2, 3);
    const full = await cluster.leader();
    await cluster.put('k', 'before');
    const disk = cluster.disk(full);
    disk.capacityBytes = disk.usedBytes + 8 * 1024 * 1024; // less than the reserve
    for (let passedMs = 0; (await cluster.leader()) === full && passedMs < 5_000; passedMs++)
      await cluster.clock.advanceAndSettle(1);
    expect(await cluster.leader()).not.toBe(full);
    await cluster.put('k', 'after');
    expect(cluster.service(full).warnings()).toEqual([
      expect.stringContaining(`low on space on node ${full}; the other nodes still accept writes`),
    ]);
    expect(cluster.failures.size).toBe(0);
  }, 30_000);

  it('reject writes but serve reads while all disks are full, and resume once there is space', async () => {
    const cluster = new SimCluster();
    await cluster.start(1, 2, 3);
    const acknowledged: string[] = [];
    const put = async (key: string) => {
      const { client } = cluster.service(await cluster.leader());
      const outcome = await cluster.settled(
        client.put(key, Buffer.alloc(100_000)).then(
          () => 'put',
          (error: MetaError) => error.code,
        ),
      );
      if (outcome === 'put') acknowledged.push(key);
      return outcome;
    };
    await put('first');
    for (const id of IDS) cluster.disk(id).capacityBytes = cluster.disk(id).usedBytes;
    const leader = await cluster.leader();
    const outcomes = new Set<string>();
    for (let i = 0; !outcomes.has('NO_SPACE'); i++) outcomes.add(await put(`k${i}`));
    // For longer than a leader with a stalled disk would send heartbeats.
    await cluster.clock.advanceAndSettle(3_000);
    expect(await put('late')).toBe('NO_SPACE');
    expect(await cluster.settled(cluster.service(leader).client.get('first'))).toMatchObject({ key: 'first' });
    expect(await cluster.leader()).toBe(leader);
    for (const id of IDS) cluster.disk(id).capacityBytes = Number.POSITIVE_INFINITY;
    await cluster.clock.advanceAndSettle(3_000);
    expect(await put('after')).toBe('put');
    for (const id of IDS) await cluster.kill(id);
    await cluster.start(1, 2, 3);
    const { kvs } = await cluster.settled(cluster.service(2).client.range({ prefix: '' }));
    expect(kvs.map(({ key }) => key)).toEqual(expect.arrayContaining(acknowledged));
    expect(cluster.failures.size).toBe(0);
  }, 60_000);

  it('elect another leader while all disks are full, and keep serving reads', async () => {
    const cluster = new SimCluster();
    await cluster.start(1, 2, 3);
    await cluster.put('first', 'x');
    await cluster.clock.advanceAndSettle(1_000);
    for (const id of IDS) cluster.disk(id).capacityBytes = cluster.disk(id).usedBytes;
    const dies = await cluster.leader();
    const { client } = cluster.service(dies);
    client.put('k', Buffer.alloc(1_000_000)).catch(() => {}); // writes in flight when they fill up
    await cluster.clock.advanceAndSettle(3_000);
    await cluster.kill(dies);
    const next = await cluster.leader();
    expect(next).not.toBe(dies);
    expect(await cluster.settled(cluster.service(next).client.get('first'))).toMatchObject({ key: 'first' });
    await expect(cluster.put('more', 'x')).rejects.toMatchObject({ code: 'NO_SPACE' });
  }, 30_000);

  it('redirect readers from a lagging node with a full disk', async () => {
    const cluster = new SimCluster();
    await cluster.start(1, 2, 3);
    const leader = await cluster.leader();
    const [full = 1] = IDS.filter((id) => id !== leader);
    cluster.disk(full).capacityBytes = cluster.disk(full).usedBytes;
    for (let i = 0; i < 5; i++) await cluster.put(`k${i}`, 'x'.repeat(100_000));
    const { client } = cluster.service(full);
    const askedMs = cluster.clock.now();
    await expect(cluster.settled(client.get('k4'))).rejects.toMatchObject({ code: 'UNAVAILABLE', next: 'elsewhere' });
    expect(cluster.clock.now() - askedMs).toBeLessThan(200); // of the cluster's time
    cluster.disk(full).capacityBytes = Number.POSITIVE_INFINITY;
    await cluster.clock.advanceAndSettle(3_000);
    expect(await cluster.settled(client.get('k4'))).toMatchObject({ key: 'k4' });
  }, 30_000);

  it.each([
    [0, 0],
    [0, 600_000],
    [600_000, 600_000],
  ])(
    'have a leader and serve reads while their disks fill up, the others with %i and %i bytes left',
    async (...left) => {
      const cluster = new SimCluster();
      await cluster.start(1, 2, 3);
      await cluster.put('first', 'x');
      const led = await cluster.leader();
      const others = IDS.filter((id) => id !== led);
      // Stagger their disk checks.
      for (const id of others) {
        await cluster.kill(id);
        await cluster.clock.advanceAndSettle(170);
        await cluster.start(id);
      }
      const leaves = (id: number, bytes: number) => {
        cluster.disk(id).capacityBytes = cluster.disk(id).usedBytes + bytes;
      };
      leaves(led, 0);
      for (const [i, id] of others.entries()) leaves(id, left[i] ?? 0);
      for (let round = 0; round < 20; round++) {
        const { client } = cluster.service(await cluster.leader());
        // The put may never settle. Only its effect on the disks matters.
        client.put(`k${round}`, Buffer.alloc(100_000)).catch(() => {});
        let read: string | undefined;
        client.get('first').then(
          (found) => {
            read = found?.key;
          },
          (error: MetaError) => {
            read = error.next; // from a former leader
          },
        );
        await cluster.clock.advanceAndSettle(200);
        expect(['first', 'elsewhere']).toContain(read);
      }
      for (const id of IDS) cluster.disk(id).capacityBytes = Number.POSITIVE_INFINITY;
      await cluster.clock.advanceAndSettle(3_000);
      await cluster.put('after', 'x');
      expect(cluster.failures.size).toBe(0);
    },
    60_000,
  );

  it('stop a node whose disk fails, report it, and continue without it', async () => {
    const cluster = new SimCluster();
    await cluster.start(1, 2, 3);
    const leader = await cluster.leader();
    await cluster.put('k', 'before');
    cluster.disk(leader).failNext('datasync', { code: 'EIO' });
    const lost = cluster.settled(cluster.service(leader).client.put('k', Buffer.from('lost')));
    await expect(lost).rejects.toMatchObject({ next: 'unknown' });
    expect(cluster.failures.get(leader)).toMatchObject({ code: 'FAILED' });
    expect(cluster.service(leader).status().role).toBe('failed');
    expect(cluster.service(leader).isReady()).toBe(false);
    await cluster.put('k', 'after', leader);
  }, 30_000);
});
