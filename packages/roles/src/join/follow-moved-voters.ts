// Lets voters find each other after a move to new addresses. They start in any order and without a quorum, so each
// keeps looking for the others in the `join` list, and reports its own address as soon as a leader is elected.

import { MetaError, updateMember } from '@robustmq/meta-raft/client';
import type { JoinRecord } from '@robustmq/node-runtime';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { pause } from '@robustmq/stdx/pause';
import { ClusterConnection, type ConnectionDeps } from './cluster-connection.js';
import { isOfCluster, readRaftIdentity } from './standing.js';
import { type Answers, addressesToConfirm, isShortList, locateVoters, type Voters } from './voter-addresses.js';

const RETRY_MS = 1_000;

/** Probes the list until the signal aborts. Returns a function that gives the latest address of a voter. */
export function followMovedVoters(
  record: JoinRecord,
  deps: ConnectionDeps,
  signal: AbortSignal,
): (id: number) => string | undefined {
  const connection = new ClusterConnection(deps);
  const stored: Voters = record.assignment?.peers ?? {};
  const probeAll = (addresses: readonly string[]) => Promise.all(addresses.map((address) => connection.probe(address)));
  let voters = stored;
  const follow = async () => {
    for (await pause(deps.clock, RETRY_MS, signal); !signal.aborted; await pause(deps.clock, RETRY_MS, signal)) {
      const probes = await probeAll(record.list);
      const answers: Answers = { probes, isOurs: (standing) => isOfCluster(standing, record) };
      // If the list has fewer entries than there are voters, start from the stored addresses each time. Otherwise a
      // single missed probe would move a voter permanently.
      const known = isShortList(probes, stored) ? stored : voters;
      voters = locateVoters(known, { ...answers, confirmations: await probeAll(addressesToConfirm(known, answers)) });
    }
  };
  void follow();
  return (id) => voters[id];
}

/** Stores the address of a voter that has moved in the membership, as `members update` does. Never rejects. */
export async function publishAddress(
  { assignment }: JoinRecord,
  deps: ConnectionDeps,
  signal: AbortSignal,
): Promise<void> {
  if (!assignment?.has_moved) return;
  const { node_id: id, address } = assignment;
  const { clock, log } = deps;
  const connection = new ClusterConnection(deps);
  let logged = '';
  for (; !signal.aborted; await pause(clock, RETRY_MS, signal)) {
    const membership = await connection.membership();
    const leader = membership?.members.find((member) => member.id === membership.leader)?.progress?.endpoint;
    // The list may also lead to another cluster that has a member with this id.
    if (
      leader === undefined ||
      membership?.clusterId !== (await readRaftIdentity(deps.loaded.config.data_path))?.clusterId
    )
      continue;
    try {
      return await updateMember({ id, address }, { address: leader, ...connection.access }, { clock });
    } catch (error) {
      if (error instanceof MetaError && error.code === 'MEMBER_NOT_FOUND') return; // the metadata service reports it
      const text = `the cluster has not stored the new address of this node yet: ${errorMessage(error)}`;
      if (text !== logged) log.warn(text);
      logged = text;
    }
  }
}
