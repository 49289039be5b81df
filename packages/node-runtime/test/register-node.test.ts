import { describe, expect, it } from '@jest/globals';
import type { MetaClient } from '@robustmq/meta-raft/client';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { RuntimeError } from '../src/errors.js';
import { listNodes } from '../src/node-registration-record.js';
import { type RegisterNodeOptions, registerNode } from '../src/register-node.js';

const NODE: RegisterNodeOptions['node'] = {
  nodeId: 1,
  dataDirectoryId: 'directory-1',
  roles: ['meta', 'broker'],
  addresses: { grpc: '127.0.0.1:1228' },
  version: '0.1.0',
};
const TTL_MS = 9000;

function scene() {
  const clock = new ManualClock();
  const meta = createMemoryMeta({ clock });
  const replaced: RuntimeError[] = [];
  const notes: string[] = [];
  const register = (
    change: Partial<RegisterNodeOptions['node']> = {},
    more: Partial<RegisterNodeOptions> & { meta?: MetaClient } = {},
  ) => {
    const { meta: client = meta, ...options } = more;
    return registerNode(
      { node: { ...NODE, ...change }, leaseTtlMs: TTL_MS, ...options },
      { meta: client, clock, onReplaced: (error) => replaced.push(error), note: (text) => notes.push(text) },
    );
  };
  return { clock, meta, replaced, notes, register };
}

/** Tracks the current state of a promise. */
function watch<T>(promise: Promise<T>) {
  const seen: { value?: T; error?: unknown } = {};
  promise.then(
    (value) => {
      seen.value = value;
    },
    (error: unknown) => {
      seen.error = error;
    },
  );
  return seen;
}

describe('a registration', () => {
  it('lists the node, renews it with heartbeats, and removes it on close', async () => {
    const { clock, meta, register } = scene();
    const registration = await register();
    await (await register({ nodeId: 2, dataDirectoryId: 'directory-2' })).update({ addresses: { grpc: 'b:1' } });
    expect(await listNodes(meta)).toEqual([
      { ...NODE, incarnation: registration.record.incarnation, startedAt: '2026-01-01T00:00:00.000Z' },
      expect.objectContaining({ nodeId: 2, addresses: { grpc: 'b:1' } }),
    ]);
    await clock.advanceAndSettle(5 * TTL_MS);
    expect(registration.check()).toEqual({ ok: true });
    expect((await listNodes(meta)).map(({ nodeId }) => nodeId)).toEqual([1, 2]);
    await registration.close();
    await registration.close();
    expect((await listNodes(meta)).map(({ nodeId }) => nodeId)).toEqual([2]);
    expect(registration.check()).toEqual({ ok: false, reason: 'closed' });
  });

  it('closes once, and only after the node is deregistered', async () => {
    const { clock, meta } = scene();
    let left = 0;
    let mayLeave = () => {};
    const beforeLeaving = () => {
      left++;
      return new Promise<void>((resolve) => {
        mayLeave = resolve;
      });
    };
    const registration = await registerNode({ node: NODE }, { meta, clock, onReplaced: () => {}, beforeLeaving });
    const first = registration.close();
    const second = registration.close();
    mayLeave();
    await second;
    expect({ left, nodes: await listNodes(meta) }).toEqual({ left: 1, nodes: [] });
    await first;
  });

  it('expires when the process dies', async () => {
    const { clock, meta, register } = scene();
    const dead = meta.connect();
    await register({}, { meta: dead });
    await dead.close(); // its heartbeats are lost from now on
    await clock.advanceAndSettle(TTL_MS + 1000);
    expect(await listNodes(meta)).toEqual([]);
  });

  it('is unhealthy while the metadata service is unreachable, and recovers', async () => {
    const { clock, meta, register } = scene();
    const registration = await register();
    meta.setReachability('unreachable');
    await clock.advanceAndSettle(TTL_MS);
    expect(registration.check()).toEqual({ ok: true });
    await clock.advanceAndSettle(1000);
    expect(registration.check()).toMatchObject({
      ok: false,
      reason: expect.stringContaining('no heartbeat was confirmed for 10000 ms'),
    });
    meta.setReachability('reachable');
    await clock.advanceAndSettle(TTL_MS / 3);
    expect(registration.check()).toEqual({ ok: true });
    expect(await listNodes(meta)).toHaveLength(1); // with a new lease, because the old one expired
    await clock.advanceAndSettle(3 * TTL_MS);
    expect(await listNodes(meta)).toHaveLength(1);
  });
});

describe('a change while the lease is lost and renewed', () => {
  it.each(['get', 'transact'] as const)('is published, even in the middle of a %s', async (call) => {
    const { clock, meta, register } = scene();
    const registration = await register();
    const change = () => registration.update({ addresses: { grpc: 'b:1' } });
    const loseLease = () => meta.revokeLease(registration.lease);
    let changed: Promise<void> | undefined;
    if (call === 'get') {
      // The read starts before the re-registration and completes after it.
      const get = meta.get.bind(meta);
      meta.get = async (...asked) => {
        meta.get = get;
        await loseLease();
        await clock.advanceAndSettle(TTL_MS / 3);
        return await get(...asked);
      };
      changed = change();
    } else {
      await loseLease();
      // The re-registration has written the record, but has not received the response yet.
      const transact = meta.transact.bind(meta);
      meta.transact = async (...asked) => {
        meta.transact = transact;
        const answer = await transact(...asked);
        changed = change();
        await clock.advanceAndSettle(0);
        return answer;
      };
      await clock.advanceAndSettle(TTL_MS / 3);
    }
    await changed;
    expect(await listNodes(meta)).toEqual([expect.objectContaining({ addresses: { grpc: 'b:1' } })]);
    await registration.close();
  });
});

describe('two processes with one node id', () => {
  it('the second is rejected while the first is running', async () => {
    const { clock, meta, notes, register } = scene();
    const first = await register();
    const second = watch(register({ dataDirectoryId: 'another', addresses: { grpc: '10.0.0.9:1228' } }));
    await clock.advanceAndSettle(TTL_MS);
    expect(second).toEqual({});
    expect(notes).toEqual([
      'node 1 is registered by another process (127.0.0.1:1228, started 2026-01-01T00:00:00.000Z)',
    ]);
    await clock.advanceAndSettle(TTL_MS);
    expect(second.error).toMatchObject({
      code: 'NODE_ID_TAKEN',
      message: expect.stringContaining('Give this node another node_id, or stop the other process'),
    });
    expect((await listNodes(meta))[0]?.incarnation).toBe(first.record.incarnation);
    expect(first.check()).toEqual({ ok: true });
  });

  it('the second is accepted when the registration of the first expires, however old it is', async () => {
    const { clock, meta, register } = scene();
    const dead = meta.connect();
    await register({ dataDirectoryId: undefined }, { meta: dead });
    await meta.put('later', Buffer.from('history before it is forgotten'));
    await meta.compact();
    await dead.close();
    const second = watch(register({ dataDirectoryId: undefined }));
    await clock.advanceAndSettle(TTL_MS + 1000);
    expect(second.value?.check()).toEqual({ ok: true });
    expect((await listNodes(meta))[0]?.incarnation).toBe(second.value?.record.incarnation);
  });

  it('a copy of the data directory does not replace a process that may still run', async () => {
    const { clock, meta, register } = scene();
    const first = await register();
    const deps = { meta, clock, onReplaced: () => {}, hasExited: async () => false };
    const second = watch(registerNode({ node: NODE, leaseTtlMs: TTL_MS }, deps));
    await clock.advanceAndSettle(2 * TTL_MS);
    expect(second.error).toMatchObject({ code: 'NODE_ID_TAKEN' });
    expect((await listNodes(meta))[0]?.incarnation).toBe(first.record.incarnation);
  });

  it('a restart on the same data directory does not wait for the old lease', async () => {
    const { clock, meta, register } = scene();
    const dead = meta.connect();
    await register({}, { meta: dead });
    await dead.close();
    const next = await register();
    expect((await listNodes(meta))[0]?.incarnation).toBe(next.record.incarnation);
    await clock.advanceAndSettle(3 * TTL_MS); // the old lease expires without deleting the record
    expect(await listNodes(meta)).toHaveLength(1);
  });

  it('the first detects that it was replaced after its lease expired', async () => {
    const { clock, meta, replaced, register } = scene();
    const first = await register({ dataDirectoryId: undefined });
    await meta.revokeLease(first.lease);
    const second = await register({ dataDirectoryId: undefined });
    await clock.advanceAndSettle(TTL_MS);
    expect(replaced).toEqual([expect.objectContaining({ code: 'NODE_ID_TAKEN' })]);
    expect(first.check()).toMatchObject({ ok: false, reason: expect.stringContaining('another process') });
    expect(second.check()).toEqual({ ok: true });
    await first.close();
    expect(await listNodes(meta)).toHaveLength(1);
  });

  it('an unreadable record also blocks the node id', async () => {
    const { clock, meta, register } = scene();
    await meta.put('nodes/1', Buffer.from('not JSON'));
    const refused = watch(register());
    await clock.advanceAndSettle(2 * TTL_MS);
    expect(refused.error).toMatchObject({ code: 'NODE_ID_TAKEN' });
    expect(await listNodes(meta)).toEqual([]);
  });
});

describe('waiting for the metadata service', () => {
  it('continues until it is reachable', async () => {
    const { clock, meta, notes, register } = scene();
    meta.setReachability('unreachable');
    const waiting = watch(register());
    await clock.advanceAndSettle(5000);
    expect(waiting).toEqual({});
    expect(notes.length).toBeGreaterThan(2);
    meta.setReachability('reachable');
    await clock.advanceAndSettle(3000);
    expect(waiting.value?.check()).toEqual({ ok: true });
  });

  it('rejects with the reason of the signal', async () => {
    const { clock, meta, register } = scene();
    meta.setReachability('unreachable');
    const abort = new AbortController();
    const waiting = watch(register({}, { signal: abort.signal }));
    await clock.advanceAndSettle(1000);
    abort.abort(new RuntimeError('INTERRUPTED', 'enough'));
    await clock.advanceAndSettle(0);
    expect(waiting.error).toMatchObject({ code: 'INTERRUPTED' });
    // the lease timer of the in-memory metadata
    expect(await Promise.resolve(clock.pendingTimers)).toBeLessThanOrEqual(1);
  });
});
