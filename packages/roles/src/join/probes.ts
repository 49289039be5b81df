// What the entries of the `join` setting have answered. An entry is a host:port, and its host name may resolve to
// several IP addresses, and so to several nodes. Pure.

import type { Standing } from './standing.js';

/** The answer of one address, or why there is none. */
export type Answer =
  | { readonly address: string; readonly standing: Standing; readonly error?: undefined }
  | {
      readonly address: string;
      readonly standing?: undefined;
      readonly error: string;
      readonly hasOtherCredentials?: boolean;
    };

/** The answer of a listed address. */
export type Probe = Answer & {
  /** The answer of each IP address, if the name has several of one family. */
  readonly targets?: readonly Answer[];
  /** Advice in case the entry is meant for this node, but grpc.bind keeps it from responding there. */
  readonly bindAdvice?: string | undefined;
};

/** Returns the distinct processes that respond at an entry of the join list. */
export function respondersOf({ standing, targets = [] }: Probe): Standing[] {
  const all = [standing, ...targets.map((target) => target.standing)].flatMap((one) => one ?? []);
  return [...new Map(all.map((one) => [one.processId, one])).values()];
}

/** Whether this process responds at the entry, or at one of its IP addresses. */
export const reachesProcess = (probe: Probe, processId: string): boolean =>
  respondersOf(probe).some((one) => one.processId === processId);

/** Whether the name resolves to several nodes, as that of a headless Kubernetes Service does. */
export const hasSeveralResponders = (probe: Probe): boolean => respondersOf(probe).length > 1;

/** The IP addresses of the entry's host name at which nothing responds. They may be those of other nodes. */
export const unansweredAddressesOf = ({ targets = [] }: Probe): Answer[] => targets.filter(({ standing }) => !standing);

export const describeProbes = (answers: readonly Answer[]): string =>
  answers.map(({ address, standing, error }) => `${address} (${error ?? `it is ${standing.state}`})`).join(', ');

/** Describes an entry whose host name resolves to several machines. */
export const describeAmbiguousName = ({ address, targets = [] }: Probe): string =>
  `${address}, which is one name for several machines (${targets.map((target) => target.address).join(', ')}): list each metadata node under a name or address of its own`;
