// The cluster of a broker without peers: a fixed list with one member, which nobody can join.
//
//   - Every start continues the same life, BEFORE. So its sessions and its session log belong to the new process without
//     a write, and session records name no holder.
//   - What brokers agree on through the metadata (log floors, exclusive filters, the shard layout) stays in memory.
//   - There is no lease: a pause of the process ends nothing. Whoever runs such brokers one after the other on the same
//     storage claims that storage, and says for how long no successor can exist.

import { createMemoryMeta } from '@robustmq/meta-raft/memory';
import { BEFORE } from '../session/session-record.js';
import type { ListedBroker } from './broker-list.js';
import { type ClusterPlace, type Membership, OtherBrokers, type OtherBrokersDeps } from './other-brokers.js';

export interface ClusterOfOneDeps extends Pick<OtherBrokersDeps, 'clock' | 'logger' | 'reached'> {
  /** See StartBrokerDeps. */
  readonly soleUntilMs?: () => number;
  readonly soleUntilWallMs?: () => number;
}

const SELF: ListedBroker = { node: 1, epoch: BEFORE, address: '', state: 'serving', unheard: new Map() };

const nothing = () => {};
const done = () => Promise.resolve();
const never = () => Number.POSITIVE_INFINITY;

const PLACE: ClusterPlace = {
  ...{ clusterName: '', node: SELF.node, address: SELF.address, secret: '', unconfirmedBytesMax: 0 },
  network: { onTransport: nothing, dial: async () => 'refused' },
  onLost: nothing,
};

export function clusterOfOne(deps: ClusterOfOneDeps): OtherBrokers {
  const { clock, logger, reached, soleUntilMs = never, soleUntilWallMs = never } = deps;
  const meta = createMemoryMeta({ clock });
  const fixedList: Membership = {
    ...{ epoch: BEFORE, all: [SELF], others: [], lives: [BEFORE], ended: [], isSettling: false, isMetaSilent: false },
    ...{ askMeta: nothing, report: nothing, takeClients: nothing, removed: nothing, giveUp: nothing },
    ...{ serve: done, forget: done, leave: done },
    get heldUntil() {
      return { nowMs: soleUntilMs(), wallMs: soleUntilWallMs() };
    },
    isListed: (epoch) => epoch === BEFORE,
    behindFence: (client) => client,
  };
  return new OtherBrokers(PLACE, { meta, sessions: meta, storages: [], clock, logger, reached, fixedList });
}
