import { describe, expect, it } from '@jest/globals';
import type { MembershipStatus } from '@robustmq/meta-raft/client';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { findAssignment, type JoiningNode } from './find-assignment.js';
import { JOIN_KEYS, recordJoinedNode } from './joined-nodes.js';
import type { Probe } from './probes.js';
import type { Standing } from './standing.js';

const ROLES = ['meta', 'journal', 'broker'] as const;
const PEERS = { 1: 'a:1', 2: 'b:1', 3: 'c:1' };
const IPS = { 1: '10.0.0.1:1', 2: '10.0.0.2:1', 3: '10.0.0.3:1' };

const member = (nodeId: number): Standing => ({
  processId: `${nodeId}`,
  state: 'member',
  list: [],
  hasMetaRole: true,
  nodeId,
});
const empty = (processId: string, list: string[]): Standing => ({ processId, state: 'empty', list, hasMetaRole: true });

/** The first of `running` leads if they are a majority. */
function membersOf(peers: Record<number, string>, running: readonly number[]): MembershipStatus {
  const leader = running.length > 1 ? running[0] : undefined;
  const members = Object.entries(peers).map(([id, address]) => {
    const progress = running.includes(Number(id)) ? { endpoint: address, lag: 0, leader } : undefined;
    return { id: Number(id), address, role: 'voter' as const, progress, error: undefined };
  });
  return { clusterId: 'raft', leader, term: 1, members };
}

type Answers = Record<string, Standing | Partial<Probe> | undefined>;

/** Runs one attempt of the process `2`. `answers` has an element for each entry of the list. */
async function attempt(
  answers: Answers,
  { membership, meta = createMemoryMeta({ clock: new ManualClock() }), assignment, unlisted, ...node }: Situation = {},
) {
  await meta.put(JOIN_KEYS.clusterId, 'cluster');
  const record = { id: 'directory', cluster_name: 'test', list: Object.keys(answers), from_secret: true };
  const joining: JoiningNode = {
    record: assignment ? { ...record, cluster_id: 'cluster', assignment } : record,
    nodeId: undefined,
    raft: assignment && { isAgreed: true, clusterId: 'raft' },
    known: undefined,
    processId: '2',
    roles: [...ROLES],
    wantsVote: true,
    bootstrap: false,
    machine: 'here',
    ...node,
  };
  return await findAssignment(joining, {
    probe: async (address) => {
      const answer = answers[address] ?? unlisted?.[address];
      const given = answer && 'processId' in answer ? { standing: answer } : answer;
      return { address, ...(given?.standing ? {} : { error: 'no response' }), ...given } as Probe; // either form
    },
    membership: async () => membership,
    meta: () => meta,
    ownAddress: async (_, entry) => ({ address: entry ?? 'detected:1', is_detected: entry === undefined }),
    assertNoOutdatedNode: async () => {},
    removePredecessor: async () => undefined,
    newId: () => 'new',
  });
}

interface Situation extends Partial<JoiningNode> {
  readonly unlisted?: Answers;
  readonly membership?: MembershipStatus;
  readonly meta?: ReturnType<typeof createMemoryMeta>;
  readonly assignment?: NonNullable<JoiningNode['record']['assignment']>;
}

const voter = (peers: Record<number, string>) => ({
  assignment: { node_id: 2, roles: [...ROLES], address: `${peers[2]}`, is_detected: false, is_founder: true, peers },
});

describe('a voter', () => {
  it('starts unchanged while nobody responds', async () => {
    const { record, warning } = await attempt({ 'a:1': undefined, 'b:1': undefined, 'c:1': undefined }, voter(PEERS));
    expect([record?.assignment, warning]).toEqual([voter(PEERS).assignment, undefined]);
  });

  it.each<Answers>([
    { 'a:1': member(2), 'b:1': undefined, 'c:1': member(3) },
    { 'a:1': member(2), 'b:1': member(1), 'c:1': member(3) },
    { 'a:1': member(1), 'b:1': undefined, 'c:1': member(3), 'd:1': member(2) },
  ])('keeps all addresses while a name is outdated (%#)', async (answers) => {
    const { record, warning } = await attempt(answers, voter(PEERS));
    expect(record?.assignment).toEqual(voter(PEERS).assignment);
    expect(warning).toContain('a name record is outdated');
  });

  it('gives up the address of another that 0.7.0 has stored', async () => {
    const situation = { ...voter({ 2: 'a:1', 3: 'c:1' }), membership: membersOf(PEERS, [3]) };
    const { record } = await attempt({ 'a:1': undefined, 'b:1': member(2), 'c:1': member(3) }, situation);
    expect(record?.assignment).toMatchObject({ address: 'b:1', peers: PEERS });
  });

  it('moves with the voters that respond in a new list, but not with those of another cluster', async () => {
    const answers = { 'x:1': member(1), 'y:1': member(2), 'z:1': { ...member(3), clusterId: 'other' } };
    const { record } = await attempt(answers, voter(PEERS));
    expect(record?.assignment).toMatchObject({
      address: 'y:1',
      has_moved: true,
      peers: { 1: 'x:1', 2: 'y:1', 3: 'c:1' },
    });
  });

  it('that has moved before accepts the address that an operator has stored', async () => {
    const assignment = { ...voter(PEERS).assignment, has_moved: true };
    const answers = { 'a:1': member(1), 'b:1': undefined, 'c:1': member(3), 'y:1': member(2) };
    const addressAfter = async (stored: string) => {
      const membership = membersOf({ ...PEERS, 2: stored }, [1, 3]);
      return (await attempt(answers, { assignment, membership })).record?.assignment?.address;
    };
    expect([await addressAfter('former:1'), await addressAfter('y:1')]).toEqual(['b:1', 'y:1']);
  });

  it("takes another's IP address only once that node responds elsewhere", async () => {
    const answers = { [IPS[1]]: member(2), [IPS[2]]: undefined, [IPS[3]]: member(3) };
    expect((await attempt(answers, voter(IPS))).waitingFor).toContain(`${IPS[1]} is the address of node 1`);
    const { record } = await attempt({ ...answers, [IPS[2]]: member(1) }, voter(IPS));
    expect(record?.assignment?.peers).toEqual({ 1: IPS[2], 2: IPS[1], 3: IPS[3] });
  });

  it.each<Answers>([
    { 'localhost:1': member(2), 'c:1': member(3) },
    { 'all:1': { standing: member(2), targets: [{ address: IPS[1], error: 'no response' }] } },
    { 'all:1': { standing: member(2), targets: [{ address: IPS[1], standing: member(1) }] } },
  ])('does not move to a loopback address or a shared name (%#)', async (answers) => {
    expect((await attempt(answers, voter(PEERS))).record?.assignment).toEqual(voter(PEERS).assignment);
  });

  const unlisted = { 'a:1': member(1), 'b:1': member(2), 'c:1': member(3) };

  it.each<Answers>([{ 'x:1': member(2) }, { 'x:1': member(1) }, { 'x:1': member(1), 'y:1': member(2) }])(
    'changes an address with a short list only if that address no longer works (%#)',
    async (answers) => {
      expect((await attempt(answers, { ...voter(PEERS), unlisted })).record?.assignment).toEqual(
        voter(PEERS).assignment,
      );
      const { record } = await attempt(answers, voter(PEERS));
      expect(Object.values(record?.assignment?.peers ?? {})).toContain('x:1');
    },
  );

  it('moves with a full list whose other entries are silent, although its address still works', async () => {
    const { record } = await attempt(
      { 'x:1': undefined, 'y:1': member(2), 'z:1': undefined },
      { ...voter(PEERS), unlisted },
    );
    expect(record?.assignment).toMatchObject({ address: 'y:1', has_moved: true });
  });

  it('that 0.8.0 has moved to the name of a short list follows `members update`', async () => {
    const assignment = { ...voter({ ...PEERS, 2: 'x:1' }).assignment, has_moved: true };
    const { record, warning } = await attempt(
      { 'x:1': member(2) },
      { assignment, unlisted, membership: membersOf(PEERS, [1, 3]) },
    );
    expect([record?.assignment?.address, warning]).toEqual(['b:1', expect.stringContaining('fewer entries')]);
  });

  it('without the meta role keeps its address, and says if the quorum needs its vote', async () => {
    const beside = (running: number[]) =>
      attempt(
        { ...unlisted, 'b:1': { ...member(2), hasMetaRole: false } },
        { ...voter(PEERS), roles: ['broker'], wantsVote: false, membership: membersOf(PEERS, running) },
      );
    const { record, warning } = await beside([1, 3]);
    expect([record?.assignment?.address, warning]).toEqual(['b:1', undefined]);
    expect((await beside([1])).waitingFor).toContain('lacks the vote of b:1');
  });

  it.each([
    [PEERS, ROLES],
    [{ 1: 'a:1', 3: 'c:1' }, ['journal', 'broker']],
  ])('gets its meta role back only while it is a member (%#)', async (members, roles) => {
    const { record } = await attempt(unlisted, {
      assignment: { ...voter(PEERS).assignment, roles: ['journal', 'broker'] },
      membership: membersOf(members, [1, 3]),
    });
    expect([record?.assignment?.roles, record?.assignment?.peers]).toEqual([roles, members]);
  });

  it('is refused while its original responds', async () => {
    const situation = { ...voter(PEERS), membership: membersOf(PEERS, [1, 2]) };
    await expect(attempt({ 'a:1': member(1), 'y:1': member(2) }, situation)).rejects.toThrow('node 2 runs at b:1');
  });
});

it('a node that joined without a vote is told why an extended list gives it none', async () => {
  const assignment = { ...voter(PEERS).assignment, node_id: 1001, address: 'detected:1' };
  const answers = { 'a:1': member(1), 'd:1': { ...member(1001), processId: '2' } };
  const { record, warning } = await attempt(answers, {
    assignment,
    roles: ['journal', 'broker'],
    membership: membersOf(PEERS, [1, 3]),
  });
  expect(record?.assignment?.roles).toEqual(['journal', 'broker']);
  expect(warning).toContain('`nodes delete 1001`');
});

describe('an empty node', () => {
  const membership = membersOf(PEERS, [1, 2, 3]);

  it('gets the id of its directory again, unless that node has run or is elsewhere', async () => {
    const meta = createMemoryMeta({ clock: new ManualClock() });
    const join = () => attempt({ 'a:1': member(1) }, { meta, membership, roles: ['journal'] });
    expect([await join(), await join()].map(({ record }) => record?.assignment?.node_id)).toEqual([1001, 1001]);
    await recordJoinedNode(meta, 1001, { directoryId: 'directory', address: 'other:1', roles: ['journal'] });
    expect((await join()).record).toEqual(expect.not.objectContaining({ id: 'directory' }));
    await meta.put('journal/nodes/1001', '{}');
    const { revision } = await meta.range({ prefix: '' });
    await expect(join()).rejects.toThrow('a copy from before node 1001 (other:1) joined');
    expect((await meta.range({ prefix: '' })).revision).toBe(revision + 1); // attempt() writes the cluster id
  });

  it('does not become a voter at a loopback address', async () => {
    const { waitingFor } = await attempt({ 'a:1': member(1), 'localhost:1': empty('2', []) }, { membership });
    expect(waitingFor).toContain('it lists this node as localhost:1');
  });

  it('names grpc.bind if no entry leads to it', async () => {
    const answers = { 'a:7000': { bindAdvice: 'set grpc.bind' }, 'b:1': undefined };
    expect((await attempt(answers)).waitingFor).toContain('; set grpc.bind');
    expect((await attempt({ ...answers, 'b:1': empty('2', Object.keys(answers)) })).waitingFor).not.toContain('bind');
  });

  it('behind one name for several nodes neither founds a second cluster, nor advises it', async () => {
    const self = empty('2', ['all:1']);
    const beside = (other: Standing | undefined) => {
      const target = other ? { address: IPS[1], standing: other } : { address: IPS[1], error: 'no response' };
      const targets = [target, { address: IPS[2], standing: self }];
      return { 'all:1': { standing: other?.state === 'member' ? other : self, targets } };
    };
    const founded = { ...membersOf({ 1: 'all:1' }, [1]), leader: 1 };
    for (const { waitingFor } of [
      await attempt(beside(undefined)),
      await attempt(beside(empty('1', ['all:1'])), { bootstrap: true }),
      await attempt(beside(member(1)), { bootstrap: true, membership: founded }),
    ])
      expect(waitingFor).toMatch(/^waiting for all:1, which is one name for several machines/);
    expect((await attempt(beside(undefined), { bootstrap: true })).record?.assignment?.is_founder).toBe(true);
  });
});

describe('a damaged join.json', () => {
  const answers = { 'a:1': member(1), 'b:1': member(2), 'c:1': member(3) };
  const roles = ['broker' as const];
  async function clusterWith(directoryId: string) {
    const meta = createMemoryMeta({ clock: new ManualClock() });
    await recordJoinedNode(meta, 1001, { directoryId, address: 'detected:1', machine: 'here', roles });
    return { meta, membership: membersOf(PEERS, [1, 2, 3]), roles, processId: 'unlisted' };
  }

  it('gets back the id with which its node had not started yet', async () => {
    const situation = await clusterWith('lost');
    expect((await attempt(answers, { ...situation, isRecordDamaged: true })).record?.id).toBe('lost');
  });

  it('loses an id that contradicts identity.json and the cluster', async () => {
    const assignment = {
      node_id: 1003,
      roles,
      address: 'detected:1',
      is_detected: true,
      is_founder: false,
      peers: PEERS,
    };
    const { record, warning } = await attempt(answers, {
      ...(await clusterWith('directory')),
      assignment,
      nodeId: 1001,
    });
    expect([record?.assignment, warning]).toEqual([undefined, expect.stringContaining('join.json is damaged')]);
  });
});
