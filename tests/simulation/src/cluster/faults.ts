// The faults of machines, disks, networks, names and clocks, and the actions and mistakes of an operator.

import { at } from '@robustmq/stdx/at';
import { type Cut, type Route, SLOWNESS_MS } from '../brokers/sim-network.js';
import { CLIENTS } from '../brokers/sim-socket.js';
import { type Cluster, GRPC_PORT, isBrokerLink } from './cluster.js';
import { type ClusterNode, DATA_PATH } from './cluster-node.js';
import { applyConfiguration, startWithOutdatedFile } from './configuration.js';
import type { End, Fault, Site } from './fault.js';
import * as maintenance from './maintenance.js';
import * as operator from './operator.js';
import * as roles from './role-changes.js';
import { DISK_BYTES, type FileSystem, filesIn } from './runtime/file-system.js';
import { LOOKUP_MS } from './runtime/machine.js';
import { overloadNarrowLinks, shapeLinks } from './slow-links.js';

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
/** They exceed the expiry of the clients' sessions. */
const AHEAD_MS = [2 * DAY_MS, 3_300 * DAY_MS];
const BEHIND_MS = [-HOUR_MS / 2, -2 * DAY_MS, -90 * DAY_MS];
const SLOW_LOOKUP_MS = 5_000;
/** How much later than its clients the peers of a resumed machine are heard, as during TCP's backoff. */
const BACKOFF_MS = 100;

const always = () => true;
/** The cluster forgets a broker that stores nothing. */
const storesData = (node: ClusterNode) => node.has('meta') || node.has('journal');
const comparesClocks = (node: ClusterNode) => node.has('broker');

/** Sets properties until the result is called. */
function change<Target extends object>(target: Target, values: Partial<Target>): () => void {
  const before = Object.fromEntries(Object.keys(values).map((key) => [key, Reflect.get(target, key)]));
  Object.assign(target, values);
  return () => void Object.assign(target, before);
}

/** Drops packets between nodes until the result is called. Clients keep their connections. */
export function cut({ run }: Cluster, isCut: Cut): () => void {
  const added: Cut = (from, to, route) => from !== CLIENTS && to !== CLIENTS && isCut(from, to, route);
  run.runtime.cuts.add(added);
  return () => void run.runtime.cuts.delete(added);
}

/** Pauses a virtual machine. When it resumes, its clients' packets arrive first. The result corrects its wall clock. */
export function pauseMachine(
  { cluster, node: { machine }, ms }: Pick<Site, 'cluster' | 'node' | 'ms'>,
  clocks: 'running' | 'stopped',
): () => void {
  const lostMs = clocks === 'stopped' ? ms : 0;
  for (const process of machine.processes) process.pause(ms);
  machine.skip(-lostMs);
  void cluster.run.pause(ms + BACKOFF_MS).then(cut(cluster, (from, to) => [from, to].includes(machine.address)));
  return () => {
    machine.wallOffsetMs += lostMs;
  };
}

const isolating =
  (isMeant: (route?: Route) => boolean = always): Fault['begin'] =>
  ({ cluster, node: { machine } }) =>
    cut(cluster, (from, to, route) => [from, to].includes(machine.address) && isMeant(route));

const cuttingLink =
  (directions: 1 | 2): Fault['begin'] =>
  ({ cluster, node, prng }) => {
    const [one, other] = [node.machine, prng.pick(cluster.othersThan(node)).machine];
    cluster.run.tell(node.name, `cannot send to ${other.name}`);
    const isFrom = (from: number, to: number) => from === one.address && to === other.address;
    return cut(cluster, (from, to) => isFrom(from, to) || (directions === 2 && isFrom(to, from)));
  };

const damaging =
  (damage: (disk: FileSystem, site: Site) => void): Fault['begin'] =>
  (site) => {
    const start = site.node.hold('power cut');
    damage(site.node.machine.disk, site);
    return start;
  };

const removing = (path: string) => damaging((disk) => disk.put(DATA_PATH + path, undefined));

/** The fault begins while the node restarts. */
const atStart =
  (begin: (site: Site) => End): Fault['begin'] =>
  (site) => {
    const end = begin(site);
    site.node.restart('power cut');
    return end;
  };

const clockError = (ms: number) => (site: Site) => change(site.node.machine, { wallOffsetMs: ms });

/** The machines boot with one of the errors. It is corrected while they run, or while they are off. */
const bootingWith =
  (errorsMs: readonly number[], which: 'one' | 'all'): Fault['begin'] =>
  ({ cluster, node, prng }) => {
    const nodes = which === 'all' ? [...cluster.nodes] : [node];
    const wallOffsetMs = prng.pick(errorsMs);
    const restart = () => {
      for (const start of nodes.map((one) => one.hold('power cut'))) start();
    };
    cluster.run.tell(node.name, `the error is ${wallOffsetMs / HOUR_MS} h`);
    const corrections = nodes.map(({ machine }) => change(machine, { wallOffsetMs }));
    restart();
    return () => {
      for (const correct of corrections) correct();
      if (prng.chance(0.5)) return;
      cluster.run.tell(node.name, 'the clock is corrected during a restart');
      restart();
    };
  };

const slowLookups = ({ node }: Site) => change(node.machine, { lookups: { ms: SLOW_LOOKUP_MS } });

export const FAULTS = {
  // Machines
  crash: { kind: 'outage', isReported: storesData, begin: ({ node }) => node.hold('SIGKILL') },
  'power cut': { kind: 'outage', isReported: storesData, begin: ({ node }) => node.hold('power cut') },
  shutdown: { kind: 'outage', isReported: storesData, begin: ({ node }) => node.hold('SIGTERM') },
  pause: { kind: 'outage', isReported: storesData, begin: ({ node, ms }) => void node.server?.pause(ms) },
  'pause with stopped clocks': {
    kind: 'failure',
    begin: (site) => pauseMachine(site, 'stopped'),
  },
  'power cut during startup': {
    kind: 'failure',
    async begin({ cluster, node, prng }) {
      node.restart('SIGKILL');
      await cluster.run.pause(prng.between(100, 1_500));
      return node.hold('power cut');
    },
  },
  'power cut of all': {
    kind: 'other',
    begin({ cluster: { nodes, run }, prng }) {
      const starts = nodes.map((node) => node.hold('power cut'));
      return () => Promise.all(starts.map((start) => run.pause(prng.pick([0, 1_000, 15_000])).then(start)));
    },
  },

  // Disks
  'hung disk': {
    kind: 'outage',
    isReported: storesData,
    begin: ({ node }) => change(node.machine.disk, { isHung: true }),
  },
  'slow disk': {
    kind: 'failure',
    begin: ({ node, prng }) => change(node.machine.disk, { syncMs: prng.pick([200, 1_500]) }),
  },
  'full disk': {
    kind: 'failure',
    isReported: (node) => node.has('journal'),
    begin({
      node: {
        machine: { disk },
      },
    }) {
      disk.capacityBytes = disk.usedBytes;
      return () => (disk.capacityBytes = DISK_BYTES);
    },
  },
  'lost disk': {
    kind: 'failure',
    weight: 3,
    needsJoin: true,
    begin: removing(''),
  },
  'lost write-ahead log': { kind: 'failure', weight: 3, role: 'journal', begin: removing('/journal/wal') },
  'lost segments': { kind: 'failure', role: 'journal', begin: removing('/journal/segments') },
  'short segments': {
    kind: 'failure',
    role: 'journal',
    begin: damaging((disk, { prng }) => {
      for (const { content } of filesIn(disk.find(`${DATA_PATH}/journal/segments`)))
        content.truncate(prng.between(0, content.bytes));
    }),
  },
  'reverted machine': {
    kind: 'failure',
    weight: 3,
    prepare: operator.takeDetectableImage,
    begin: damaging((disk, { node }) => disk.put(DATA_PATH, operator.imageOf(node))),
  },
  'two lost disks': {
    kind: 'alone',
    weight: 2,
    role: 'journal',
    needsJoin: true,
    begin: operator.loseTwoDisks,
  },

  // Networks
  isolation: { kind: 'outage', isReported: storesData, begin: isolating() },
  'blocked gRPC port': {
    kind: 'failure',
    isReported: storesData,
    begin: isolating((route) => route?.port === GRPC_PORT),
  },
  'blocked broker links': { kind: 'failure', role: 'broker', isReported: always, begin: isolating(isBrokerLink) },
  'rejecting firewall': {
    kind: 'failure',
    isReported: storesData,
    begin({ cluster: { run }, node: { machine } }) {
      run.runtime.rejecting.add(machine.address);
      return () => run.runtime.rejecting.delete(machine.address);
    },
  },
  'broken link': { kind: 'failure', begin: cuttingLink(2) },
  'one-way link': { kind: 'failure', begin: cuttingLink(1) },
  'slow network': {
    kind: 'failure',
    begin: ({ cluster, prng }) =>
      change(cluster.run.runtime.network, { slownessMs: SLOWNESS_MS * prng.pick([30, 200]) }),
  },
  'distant nodes': {
    kind: 'failure',
    weight: 3,
    begin: ({ cluster, prng }) =>
      shapeLinks(cluster, cluster.nodes, { mbit: prng.pick([2, 200]), roundTripMs: prng.pick([30, 80, 160]) }),
  },
  'overloaded links': { kind: 'alone', weight: 4, role: 'broker', begin: overloadNarrowLinks },

  // Names
  'slow lookups': { kind: 'failure', begin: slowLookups },
  'slow lookups at a start': {
    kind: 'other',
    weight: 2,
    role: 'broker',
    begin: operator.startWithSlowLookups(slowLookups),
  },
  'failing lookups': {
    kind: 'failure',
    begin: atStart(({ node }) => change(node.machine, { lookups: { ms: LOOKUP_MS, fail: true } })),
  },

  // Clocks
  'clock ahead': { kind: 'failure', isReported: comparesClocks, begin: clockError(HOUR_MS) },
  'clock behind': { kind: 'failure', isReported: comparesClocks, begin: clockError(-HOUR_MS) },
  'clock unset at boot': {
    kind: 'failure',
    begin: atStart((site) => clockError(DAY_MS - site.node.machine.wallTime())(site)),
  },
  'clock ahead at boot': { kind: 'other', needsOneRelease: true, begin: bootingWith(AHEAD_MS, 'one') },
  'clock behind at boot': { kind: 'other', needsOneRelease: true, begin: bootingWith(BEHIND_MS, 'one') },
  'all clocks wrong at boot': {
    kind: 'other',
    needsOneRelease: true,
    begin: bootingWith([...AHEAD_MS, ...BEHIND_MS], 'all'),
  },

  // The commands of the manual
  'stop --when-safe': { kind: 'other', begin: operator.stopWhenSafe },
  'added broker': { kind: 'other', begin: ({ cluster }) => operator.addBroker(cluster, { hasFile: true }) },
  'replaced journal node': { kind: 'other', role: 'journal', begin: operator.replaceJournalNode },
  rebalancing: {
    kind: 'other',
    begin: ({ node, prng }) =>
      void node.command(prng.pick(['nodes balance', 'journal rebalance', 'members transfer-leadership'])),
  },

  'config apply': { kind: 'other', weight: 4, begin: applyConfiguration },

  'removed voter': { kind: 'other', weight: 2, role: 'meta', needsJoin: true, begin: maintenance.replaceRunningNode },

  // Roles
  'changed roles': { kind: 'other', weight: 2, role: 'journal', begin: roles.changeRoles },
  'former broker': { kind: 'alone', weight: 2, role: 'journal', begin: roles.dropBrokerRole },
  'voter without meta': { kind: 'alone', weight: 2, role: 'meta', begin: roles.dropMetaRole },
  'moved vote': { kind: 'alone', weight: 2, role: 'meta', needsJoin: true, begin: roles.moveVote },
  'split roles and back': { kind: 'alone', weight: 3, needsIdenticalNodes: true, begin: roles.migrateToSplitRoles },

  // Mistakes
  'interrupted command': { kind: 'other', weight: 2, begin: maintenance.interruptCommand },
  'interrupted removal': {
    kind: 'alone',
    weight: 2,
    role: 'journal',
    needsJoin: true,
    begin: maintenance.interruptRemoval,
  },
  'missed rotation': { kind: 'alone', weight: 2, begin: maintenance.rotateSecret },
  'shared name as the list': {
    kind: 'alone',
    weight: 2,
    role: 'meta',
    needsJoin: true,
    begin: maintenance.joinBySharedName,
  },
  'outdated file': { kind: 'other', weight: 2, role: 'broker', begin: startWithOutdatedFile },
  'cloned machine': {
    kind: 'other',
    weight: 2,
    prepare: operator.takeImage,
    begin: operator.startClone,
  },
  'image from before the join': {
    kind: 'other',
    weight: 3,
    role: 'journal',
    needsJoin: true,
    install: operator.takeEarlyImage,
    begin: operator.startClone,
  },
  'stale name record': {
    kind: 'alone',
    weight: 3,
    role: 'meta',
    begin: operator.swapAddresses,
  },
  'short list': {
    kind: 'other',
    weight: 2,
    role: 'meta',
    needsJoin: true,
    install({ cluster }) {
      for (const node of cluster.othersThan(...cluster.voters)) node.settings = { join: at(cluster.voters, 0).name };
    },
    begin: operator.startEmptyWithOwnName,
  },
  'move to new addresses': { kind: 'alone', weight: 3, begin: operator.moveCluster },
  'restore beside running nodes': {
    kind: 'alone',
    weight: 3,
    role: 'meta',
    needsJoin: true,
    begin: operator.restoreBesideRunningNodes,
  },
  'broker without its file': {
    kind: 'other',
    weight: 3,
    needsJoin: true,
    begin: ({ cluster }) => operator.addBroker(cluster, { hasFile: false }),
  },
} as const satisfies Readonly<Record<string, Fault>>;

export type FaultName = keyof typeof FAULTS;
