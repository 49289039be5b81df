// The ledger and the order checks on whole nodes.

import type { Serving } from '../../brokers/broker-program.js';
import { CLOCK_FEATURES, PARALLEL_FEATURES, type Run, withErasure } from '../../ledger/features.js';
import { Ledger } from '../../ledger/ledger.js';
import { LEDGER, type Script } from '../../ledger/ledger-simulation.js';
import { ORDER } from '../../order/order-simulation.js';
import { ALL_ROLES, IDENTICAL, type Layout, times } from '../cluster.js';
import { ClusterDeployment } from '../ledger-deployment.js';
import type { Scenario } from './stage.js';

const SEPARATE_BROKERS = [...times(3, 'meta', 'journal'), ...times(2, 'broker')];
const LAYOUTS: readonly (readonly [Serving, Partial<Layout>])[] = [
  ['together', { nodes: SEPARATE_BROKERS }],
  ['together', { nodes: SEPARATE_BROKERS }],
  ['together', { nodes: IDENTICAL }],
  ['one at a time', { nodes: SEPARATE_BROKERS, settings: { 'mqtt.cluster.brokers': 'one' } }],
  ['alone', { nodes: [ALL_ROLES], ids: 'explicit' }],
];
const SECONDS = 15;

const onWholeNodes =
  ({ drawFeatures, play }: Script, seconds = SECONDS): Scenario =>
  async (stage) => {
    const { prng, runtime, pause, say, tell, count, violate } = stage.run;
    const [serving, layout] = stage.prng.pick(LAYOUTS);
    const isParallel = serving === 'together' && stage.prng.chance(0.25);
    const features = new Set([
      ...drawFeatures(prng.fork('features'), serving),
      ...(isParallel ? PARALLEL_FEATURES : []),
    ]);
    const { cluster, nemesis } = stage.install(layout);
    tell('cluster', `${cluster.nodes.length} nodes, ${serving}: ${[...features].join(', ')}`);
    const run: Run = {
      ...{ world: runtime.world, network: runtime.network, serving, features, pause, count, violate },
      say: (who, text) => (who === 'operator' ? tell : say)(who, text),
    };
    const ledger = new Ledger({ hasPeers: serving === 'together' });
    const deployment = new ClusterDeployment({ run, ledger, prng: prng.fork('deployment') }, cluster, nemesis);
    await play({ ...run, deployment, ledger }, prng, seconds);
    for (const [name, amount] of Object.entries(ledger.counts)) count(name, amount);
  };

const WITH_WRONG_CLOCKS: Script = {
  ...LEDGER,
  drawFeatures: (prng, serving) => new Set([...LEDGER.drawFeatures(prng, serving), ...CLOCK_FEATURES]),
};

const WITH_ERASURE: Script = {
  ...LEDGER,
  drawFeatures: (prng, serving) => withErasure(LEDGER.drawFeatures(prng, serving)),
};

export const LEDGERS: Readonly<Record<string, Scenario>> = {
  ledger: onWholeNodes(LEDGER),
  order: onWholeNodes(ORDER),
  'wrong-clocks': onWholeNodes(WITH_WRONG_CLOCKS, 0),
  erasure: onWholeNodes(WITH_ERASURE, 1),
};
