// Firewalls before the port on which brokers accept each other.

import type { Route } from '../../brokers/sim-network.js';
import { expectConfiguredLinks } from '../broker-links.js';
import { GRPC_PORT, isBrokerLink } from '../cluster.js';
import { cut } from '../faults.js';
import { form, heal } from '../healing.js';
import { makeYoungest, TAKEN_OVER } from './partitions.js';
import type { Scenario } from './stage.js';

export const BROKER_LINKS: Readonly<Record<string, Scenario>> = {
  'closed-ports': async (stage) => {
    const { run } = stage;
    const parts = stage.install();
    const { cluster, traffic } = parts;
    await form(cluster);
    await expectConfiguredLinks(cluster);
    await traffic.start();

    const [first, third] = [cluster.node(1), cluster.node(3)];
    const hasTakenOver = () => cluster.nodes.some(({ server }) => server?.lines.some((line) => TAKEN_OVER.test(line)));
    await parts.nemesis.inject('blocked broker links', third, 11_000);
    await run.pause(8_000);
    await run.expect('no broker is evicted after 11 s of silence', () => !hasTakenOver());

    run.tell(third.name, 'crashes');
    const start = third.hold('SIGKILL');
    await run.expect('its peers take over before any timeout', hasTakenOver, 900);
    start();
    await heal(cluster);

    run.tell(third.name, 'is the youngest, and accepts no link');
    const isMeant = (route?: Route) => route?.to === third.machine.address && route.port === GRPC_PORT;
    const openPort = cut(cluster, (_from, _to, route) => isMeant(route) && isBrokerLink(route));
    for (const node of [first, third])
      await stage.reports([node], new RegExp(`cannot reach node ${third.id} \\(broker port\\)`));

    run.tell(third.name, 'accepts links again');
    openPort();
    await makeYoungest(stage, parts, first);
    await heal(cluster);
    await expectConfiguredLinks(cluster);
    await traffic.finish();
  },
};
