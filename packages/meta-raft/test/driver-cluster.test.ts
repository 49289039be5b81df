import { describe, expect, it } from '@jest/globals';
import type { LogStore } from '../src/driver/log-store-interface.js';
import type { Leadership } from '../src/driver/raft-group-interface.js';
import { type ClusterNode, DriverTestCluster } from '../src/testing/driver-test-cluster.js';

const bytes = (text: string) => Buffer.from(text);

/** Every node's commands, for comparison as a whole. */
const states = (cluster: DriverTestCluster) => cluster.nodes.map((node) => node.state.commands);

async function leaderAndFollowers(
  cluster: DriverTestCluster,
): Promise<{ leader: ClusterNode; followers: ClusterNode[] }> {
  const leader = await cluster.leader();
  await cluster.settled(leader.group.readBarrier());
  return { leader, followers: cluster.nodes.filter((node) => node !== leader) };
}

describe('one node', () => {
  it('becomes leader before the first tick, and serves requests', async () => {
    const cluster = await DriverTestCluster.start([1]);
    await cluster.pass(10);
    const { group } = cluster.node(1);
    expect(group.status()).toMatchObject({ role: 'leader', term: 2, appliedIndex: 2 });
    const results = await cluster.settled(Promise.all(['a', 'b', 'c'].map((text) => group.propose(bytes(text)))));
    expect(results).toEqual(['after nothing', 'after a', 'after b']);
    await cluster.settled(group.readBarrier());
  });

  it('writes one event-loop iteration with one fsync', async () => {
    const cluster = await DriverTestCluster.start([1]);
    const { group, logDisk } = await cluster.leader();
    await cluster.pass(10);
    const before = logDisk.syncs;
    // Beyond two dozen, only half would be proposed at once (pending-proposals.ts).
    await cluster.settled(Promise.all(Array.from({ length: 24 }, (_, i) => group.propose(bytes(`${i}`)))));
    expect(logDisk.syncs - before).toBe(1);
  });

  it('blames a late write on the disk only if the process had time for it', async () => {
    const cluster = await DriverTestCluster.start([1]);
    const { group, log } = await cluster.leader();
    await cluster.pass(10);
    log.health = 'hangs';
    group.propose(bytes('late')).catch(() => {});
    await cluster.pass(10);
    for (let iteration = 0; iteration < 3; iteration++) {
      cluster.clock.standStill(3000);
      await cluster.pass(1);
    }
    expect(cluster.warnings).toEqual([expect.stringContaining('the process was busy')]);
    await cluster.pass(1200);
    expect(cluster.warnings.slice(1)).toEqual([expect.stringContaining('the Raft log disk is stalled')]);
  });

  it('retains acknowledged writes after a power loss', async () => {
    const cluster = await DriverTestCluster.start([1]);
    const { group } = await cluster.leader();
    await cluster.settled(group.propose(bytes('kept')));
    const lost = group.propose(bytes('not synced'));
    lost.catch(() => {});
    await cluster.node(1).kill();
    await expect(lost).rejects.toMatchObject({ next: 'unknown' });
    expect(cluster.node(1).state.commands).toEqual([]);
    await cluster.restart(1);
    await cluster.settled(cluster.node(1).group.readBarrier());
    expect(cluster.node(1).state.commands).toEqual(['kept']);
  });

  it('finishes what it accepted before it closes', async () => {
    const cluster = await DriverTestCluster.start([1]);
    const { group } = await cluster.leader();
    await cluster.settled(group.readBarrier());
    const accepted = group.propose(bytes('accepted'));
    await cluster.settled(cluster.node(1).close());
    expect(await accepted).toBe('after nothing');
    await expect(group.propose(bytes('late'))).rejects.toMatchObject({ code: 'CLOSED', next: 'never' });
  });

  it('stores and acknowledges nothing after a failed fsync', async () => {
    const cluster = await DriverTestCluster.start([1]);
    const node = await cluster.leader();
    await cluster.pass(10);
    node.log.health = 'fails';
    const proposal = node.group.propose(bytes('lost'));
    await expect(cluster.settled(proposal)).rejects.toMatchObject({ code: 'FAILED', next: 'unknown' });
    expect(node.failure).toMatchObject({ code: 'FAILED' });
    expect(node.group.status().role).toBe('failed');
    await expect(node.group.readBarrier()).rejects.toMatchObject({ code: 'FAILED' });
    expect(node.state.commands).toEqual([]);
  });

  it('restarts from a state and the subsequent log after compaction', async () => {
    const cluster = await DriverTestCluster.start([1]);
    const { group } = await cluster.leader();
    for (let i = 0; i < 300; i++) await cluster.settled(group.propose(bytes(`${i}`)));
    expect(group.status().firstIndex).toBeGreaterThan(100);
    const before = cluster.node(1).state.commands;
    await cluster.node(1).kill();
    await cluster.restart(1);
    await cluster.settled(cluster.node(1).group.readBarrier());
    expect(cluster.node(1).state.commands).toEqual(before);
  });

  it('has no timer while idle, and still times out calls', async () => {
    const cluster = await DriverTestCluster.start([1]);
    const { group, log } = await cluster.leader();
    await cluster.pass(1000);
    expect(cluster.clock.pendingTimers).toBe(0);
    log.health = 'hangs';
    const sinceMs = cluster.clock.now();
    await expect(cluster.settled(group.propose(bytes('a'), { timeoutMs: 300 }))).rejects.toMatchObject({
      code: 'DEADLINE',
    });
    expect(cluster.clock.now() - sinceMs).toBeLessThanOrEqual(400);
  });

  it('sends heartbeats once another node has joined', async () => {
    const cluster = await DriverTestCluster.start([1]);
    const { group } = await cluster.leader();
    await cluster.pass(1000);
    const other = await cluster.add(2);
    await cluster.settled(group.changeMembership({ kind: 'simple', steps: [{ change: 'add-learner', node: 2 }] }));
    await cluster.until('it is known to lead', () => other.group.status().leader === 1);
    for (let i = 0; i < 40; i++) {
      await cluster.pass(50);
      expect(other.group.status().leader).toBe(1);
    }
  });

  it('changes its members serially, and reports which change can be retried', async () => {
    const cluster = await DriverTestCluster.start([1]);
    const { group } = await cluster.leader();
    await cluster.pass(10);
    const basis = group.status().membership;
    const add = (node: number) =>
      group.changeMembership({ kind: 'simple', steps: [{ change: 'add-learner', node }] }, { basis });
    const outcomes = await cluster.settled(Promise.allSettled([add(2), add(3)]));
    const refused = { status: 'rejected', reason: { code: 'UNAVAILABLE', next: 'later' } };
    expect(outcomes).toMatchObject([{ status: 'fulfilled', value: { learners: [2] } }, refused]);
    // The change was based on an outdated membership.
    expect(await cluster.settled(Promise.allSettled([add(2)]))).toMatchObject([refused]);
    const last = group.changeMembership({ kind: 'simple', steps: [{ change: 'remove', node: 1 }] });
    await expect(cluster.settled(last)).rejects.toMatchObject({ code: 'INVALID', next: 'never' });
  });

  it('rejects requests beyond its limits', async () => {
    const cluster = await DriverTestCluster.start([1]);
    const { group } = await cluster.leader();
    const outcomes = Promise.allSettled(Array.from({ length: 1010 }, (_, i) => group.propose(bytes(`${i}`))));
    const refused = (await cluster.settled(outcomes)).filter((outcome) => outcome.status === 'rejected');
    expect(refused).toHaveLength(10);
    expect(refused[0]).toMatchObject({ reason: { code: 'OVERLOADED', next: 'later' } });
  });
});

describe('three nodes', () => {
  it('elect one leader, and converge on the same state', async () => {
    const cluster = await DriverTestCluster.start([1, 2, 3]);
    const { leader } = await leaderAndFollowers(cluster);
    await cluster.settled(Promise.all(['a', 'b'].map((text) => leader.group.propose(bytes(text)))));
    await cluster.pass(200);
    expect(states(cluster)).toEqual([
      ['a', 'b'],
      ['a', 'b'],
      ['a', 'b'],
    ]);
    expect(cluster.nodes.filter((node) => node.group.status().role === 'leader')).toHaveLength(1);
  });

  it('drop and count entries when the buffer for a full disk is full, and receive them later', async () => {
    const cluster = await DriverTestCluster.start([1, 2, 3]);
    const { leader, followers } = await leaderAndFollowers(cluster);
    const [full] = followers;
    if (!full) throw new Error('there are two followers');
    const log = full.log as LogStore; // the interface has members that this store lacks
    Object.assign(log, { isFull: true, waitingBytes: 9 * 1024 * 1024 });
    await cluster.settled(leader.group.propose(bytes('a')));
    await cluster.pass(500);
    expect(full.group.droppedMessages).toBeGreaterThan(0);
    expect(full.state.commands).toEqual([]);
    Object.assign(log, { isFull: false, waitingBytes: 0 });
    await cluster.pass(1_000);
    expect(full.state.commands).toEqual(['a']);
  });

  it('reject a proposal on a follower, and name the leader', async () => {
    const cluster = await DriverTestCluster.start([1, 2, 3]);
    const { leader, followers } = await leaderAndFollowers(cluster);
    const refused = cluster.settled((followers[0] as ClusterNode).group.propose(bytes('x'))); // there are two
    await expect(refused).rejects.toMatchObject({
      code: 'NOT_LEADER',
      message: expect.stringContaining(`is node ${leader.id}`),
    });
  });

  it('read on a follower what was acknowledged on the leader', async () => {
    const cluster = await DriverTestCluster.start([1, 2, 3]);
    const { leader, followers } = await leaderAndFollowers(cluster);
    for (const follower of followers) {
      await cluster.settled(leader.group.propose(bytes(`for ${follower.id}`)));
      await cluster.settled(follower.group.readBarrier());
      expect(follower.state.commands.at(-1)).toBe(`for ${follower.id}`);
    }
  });

  it('serve a read even if the round trip exceeds the request timeout', async () => {
    const cluster = await DriverTestCluster.start([1, 2, 3]);
    const { leader, followers } = await leaderAndFollowers(cluster);
    cluster.wires.delayMs = 150;
    for (const { group } of [leader, ...followers]) await cluster.settled(group.readBarrier({ timeoutMs: 2_000 }));
  });

  it('continue when the leader dies, and readmit it when it returns', async () => {
    const cluster = await DriverTestCluster.start([1, 2, 3]);
    const { leader: first } = await leaderAndFollowers(cluster);
    await cluster.settled(first.group.propose(bytes('before')));
    await first.kill();
    const diedAtMs = cluster.clock.now();
    const second = await cluster.leader();
    await cluster.settled(second.group.propose(bytes('after')));
    // Two election timeouts and a handful of round trips.
    expect(cluster.clock.now() - diedAtMs).toBeLessThan(1200);
    await cluster.restart(first.id);
    await cluster.pass(500);
    expect(states(cluster)).toEqual([
      ['before', 'after'],
      ['before', 'after'],
      ['before', 'after'],
    ]);
  });

  it('survive a power loss on all nodes', async () => {
    const cluster = await DriverTestCluster.start([1, 2, 3]);
    const { leader } = await leaderAndFollowers(cluster);
    await cluster.settled(leader.group.propose(bytes('kept')));
    for (const node of cluster.nodes) await node.kill();
    for (const id of [1, 2, 3]) await cluster.restart(id);
    const { leader: next } = await leaderAndFollowers(cluster);
    expect(next.state.commands).toEqual(['kept']);
  });

  it('serve no read and commit no write on a partitioned leader', async () => {
    const cluster = await DriverTestCluster.start([1, 2, 3]);
    const { leader: old, followers } = await leaderAndFollowers(cluster);
    await cluster.settled(old.group.propose(bytes('before')));
    cluster.wires.isolate(old.id);
    const write = old.group.propose(bytes('lost'));
    const read = old.group.readBarrier({ timeoutMs: 3000 });
    write.catch(() => {});
    read.catch(() => {});
    const next = await cluster.leader(followers);
    await cluster.settled(next.group.propose(bytes('after')));
    await expect(cluster.settled(write)).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN', next: 'unknown' });
    await expect(cluster.settled(read)).rejects.toMatchObject({ code: 'DEADLINE' });
    cluster.wires.heal();
    await cluster.pass(1500);
    expect(states(cluster)).toEqual([
      ['before', 'after'],
      ['before', 'after'],
      ['before', 'after'],
    ]);
  });

  it('report when a node gains and loses leadership', async () => {
    const cluster = await DriverTestCluster.start([1, 2, 3]);
    const told: Leadership[] = [];
    cluster.node(1).group.onLeadership((leadership) => told.push(leadership));
    const { leader } = await leaderAndFollowers(cluster);
    if (leader.id !== 1) await cluster.settled(leader.group.transferLeadership(1));
    await cluster.leader([cluster.node(1)]);
    await cluster.settled(cluster.node(1).group.readBarrier());
    const { term } = cluster.node(1).group.status();
    expect(told.at(-1)).toEqual({ role: 'leader', term });
    await expect(
      cluster.settled(cluster.node(1).group.propose(bytes('late'), { onlyInTerm: term - 1 })),
    ).rejects.toMatchObject({
      code: 'NOT_LEADER',
    });
    await cluster.settled(cluster.node(1).group.transferLeadership(2));
    // Immediately, because the caller may query the leader next.
    expect(cluster.node(1).group.status()).toMatchObject({ role: 'follower', leader: 2 });
    expect(told.at(-1)).toMatchObject({ role: 'follower', leader: 2 });
  });

  it('replace a leader whose disk is stalled', async () => {
    const cluster = await DriverTestCluster.start([1, 2, 3]);
    const { leader: hung, followers } = await leaderAndFollowers(cluster);
    hung.log.health = 'hangs';
    // The followers store it, because an entry needs a quorum of disks that need not include the leader's.
    await cluster.settled(hung.group.propose(bytes('kept by two')).catch(() => {}));
    const next = await cluster.leader(followers);
    await cluster.settled(next.group.propose(bytes('after')));
    hung.log.resume();
    await cluster.pass(2000);
    expect(states(cluster)).toEqual([
      ['kept by two', 'after'],
      ['kept by two', 'after'],
      ['kept by two', 'after'],
    ]);
  });

  it('replace and bypass a leader that cannot apply, until it has caught up', async () => {
    const cluster = await DriverTestCluster.start([1, 2, 3]);
    const { leader: hung, followers } = await leaderAndFollowers(cluster);
    hung.group.bypass.enable();
    let resume = () => {};
    const resumed = new Promise<void>((resolve) => {
      resume = resolve;
    });
    const apply = hung.state.apply.bind(hung.state);
    hung.state.apply = (batch) => resumed.then(() => apply(batch));
    hung.group.propose(bytes('first')).catch(() => {});
    await cluster.pass(2500);
    expect([hung.group.status().role, hung.group.bypass.refusal]).toEqual(['leader', undefined]);
    await cluster.settled((await cluster.leader(followers)).group.propose(bytes('second')));
    await expect(cluster.settled(hung.group.readBarrier())).rejects.toMatchObject({ next: 'elsewhere' });
    const served = new Promise((resolve) => hung.group.bypass.onChange(() => resolve(hung.state.commands)));
    resume();
    expect(await cluster.settled(served)).toEqual(['first', 'second']);
  });

  it('send a snapshot to a node that was offline for longer than the log covers', async () => {
    const cluster = await DriverTestCluster.start([1, 2, 3]);
    const { leader, followers } = await leaderAndFollowers(cluster);
    const [away] = followers as [ClusterNode, ClusterNode];
    await away.kill();
    for (let i = 0; i < 300; i++) await cluster.settled(leader.group.propose(bytes(`${i}`)));
    expect(leader.group.status().firstIndex).toBeGreaterThan(100);
    await cluster.restart(away.id);
    await cluster.until('it caught up', () => away.state.commands.length === 300);
    // The log is aligned with the state, so another restart continues from there.
    await cluster.pass(100);
    await away.kill();
    await cluster.restart(away.id);
    await cluster.settled(leader.group.propose(bytes('more')));
    await cluster.until('it goes on', () => away.state.commands.length === 301);
  });

  it('need only one snapshot for a node that installs it under heavy writes', async () => {
    const cluster = await DriverTestCluster.start([1, 2, 3]);
    const { leader, followers } = await leaderAndFollowers(cluster);
    const [away] = followers as [ClusterNode, ClusterNode];
    await away.kill();
    for (let i = 0; i < 150; i++) await cluster.settled(leader.group.propose(bytes(`${i}`)));
    const { state } = away;
    const restore = state.restore.bind(state);
    let restored = 0;
    state.restore = async (...given) => {
      restored++;
      await new Promise<void>((resolve) => cluster.clock.setTimer(300, resolve));
      await restore(...given);
    };
    await cluster.restart(away.id);
    const written: Promise<string>[] = [];
    for (let i = 0; i < 1_000; i++) {
      written.push(leader.group.propose(bytes(`more ${i}`)));
      await cluster.pass(1);
    }
    await cluster.settled(Promise.all(written));
    await cluster.pass(100);
    expect([restored, state.commands.length]).toEqual([1, 1_150]);
    // Log compaction resumes afterwards.
    expect(leader.group.status().firstIndex).toBeGreaterThan(1_000);
  });

  it('let a node join as a learner, promote it, and continue after the leader is removed', async () => {
    const cluster = await DriverTestCluster.start([1, 2, 3]);
    const { leader } = await leaderAndFollowers(cluster);
    await cluster.settled(leader.group.propose(bytes('before')));
    const joining = await cluster.add(4);
    const learner = { kind: 'simple', steps: [{ change: 'add-learner', node: 4 }] } as const;
    expect(await cluster.settled(leader.group.changeMembership(learner))).toMatchObject({ learners: [4] });
    await cluster.until('the learner caught up', () => joining.state.commands.length === 1);
    const replace = {
      kind: 'joint',
      leave: 'auto',
      steps: [
        { change: 'add-voter', node: 4 },
        { change: 'remove', node: leader.id },
      ],
    } as const;
    await cluster.settled(leader.group.changeMembership(replace));
    await cluster.until('the old leader stepped down', () => leader.group.status().role !== 'leader');
    const rest = cluster.nodes.filter((node) => node !== leader);
    const next = await cluster.leader(rest);
    await cluster.settled(next.group.propose(bytes('after')));
    await cluster.pass(300);
    for (const node of rest) {
      expect(node.group.status().membership).toMatchObject({ voters: rest.map(({ id }) => id), votersOutgoing: [] });
      expect(node.state.commands).toEqual(['before', 'after']);
    }
  });
});
