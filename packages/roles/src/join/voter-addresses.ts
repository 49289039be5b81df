// Determines the current address of each voter, from its stored address and from who responds at the entries of the
// join list. Pure.
//
// A voter has moved if it responds at another entry of the list. DNS may be outdated for a while, so a host name is
// never reassigned from one voter to another. An IP address is, once its former holder has responded elsewhere.
//
// A "short list" has fewer entries than there are voters. One of its names may resolve to a different voter on each
// machine. So a short list moves a voter only if that voter has stopped responding at its stored address.

import { isIP } from 'node:net';
import { isLoopback, parseAddress } from '@robustmq/node-runtime';
import { hasSeveralResponders, type Probe, unansweredAddressesOf } from './probes.js';
import type { Standing } from './standing.js';

/** Addresses by node id. */
export type Voters = Readonly<Record<string, string>>;

export type Location =
  | { readonly kind: 'unchanged' }
  | { readonly kind: 'moved'; readonly entry: string }
  /** The voter responds at an entry of a short list, but also at its known address. */
  | { readonly kind: 'short list'; readonly entry: string }
  /** A name leads to the voter, but is probably meant for another machine. */
  | { readonly kind: 'stale name'; readonly entry: string }
  /** The voter has the IP address of `holder`, which has not responded at another. */
  | { readonly kind: 'taken'; readonly entry: string; readonly holder: string };

export interface Answers {
  /** The answers of the entries of the join list. */
  readonly probes: readonly Probe[];
  /** Tells the nodes of this cluster from those of another. */
  readonly isOurs: (standing: Standing) => boolean;
  /** The answers of the addresses that addressesToConfirm() has returned. */
  readonly confirmations?: readonly Probe[];
}

export const isShortList = (probes: readonly Probe[], voters: Voters): boolean =>
  new Set(probes.map(({ address }) => address)).size < Object.keys(voters).length;

/** Whether the address leads to this voter alone. */
const leadsToVoter = (probe: Probe, id: string, { isOurs }: Answers): boolean =>
  probe.standing !== undefined &&
  `${probe.standing.nodeId}` === id &&
  isOurs(probe.standing) &&
  !hasSeveralResponders(probe);

/** Returns the stored addresses of the voters that a short list seems to move. They must be probed before a move. */
export function addressesToConfirm(voters: Voters, answers: Answers): string[] {
  if (!isShortList(answers.probes, voters)) return [];
  return Object.entries(voters).flatMap(([id, address]) =>
    locateVoter(id, voters, answers).kind === 'unchanged' ? [] : address,
  );
}

const hostOf = (address: string): string => parseAddress(address)?.host ?? '';

/** Whether the entry is a loopback address, although the other nodes are on other machines. */
export function isLocalOnly(entry: string, others: readonly string[]): boolean {
  return isLoopback(hostOf(entry)) && others.length > 0 && !others.some((other) => isLoopback(hostOf(other)));
}

/** Decides from the answers whether the voter `id` is still at its address in `voters`. */
export function locateVoter(id: string, voters: Voters, answers: Answers): Location {
  const { probes, confirmations = [] } = answers;
  const entriesOf = (voter: string) => probes.filter((one) => leadsToVoter(one, voter, answers));
  const others = Object.entries(voters).filter(([voter]) => voter !== id);
  const entries = entriesOf(id);
  if (entries.some(({ address }) => address === voters[id])) return { kind: 'unchanged' };
  const remote = others.map(([, address]) => address);
  const entry = entries.find(
    (one) => unansweredAddressesOf(one).length === 0 && !isLocalOnly(one.address, remote),
  )?.address;
  if (entry === undefined) return { kind: 'unchanged' };
  if (confirmations.some((one) => one.address === voters[id] && leadsToVoter(one, id, answers)))
    return { kind: 'short list', entry };
  const [holder] = others.find(([, address]) => address === entry) ?? [];
  if (isIP(hostOf(entry)))
    return holder === undefined || entriesOf(holder).length > 0
      ? { kind: 'moved', entry }
      : { kind: 'taken', entry, holder };
  const isOwnNameSilent = probes.some(({ address, standing }) => address === voters[id] && standing === undefined);
  return { kind: holder !== undefined || isOwnNameSilent ? 'stale name' : 'moved', entry };
}

/** Returns the voters, with the new addresses of those that have moved. */
export function locateVoters(voters: Voters, answers: Answers): Voters {
  return Object.fromEntries(
    Object.entries(voters).map(([id, address]) => {
      const location = locateVoter(id, voters, answers);
      return [id, location.kind === 'moved' ? location.entry : address];
    }),
  );
}
