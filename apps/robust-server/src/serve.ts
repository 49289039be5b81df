// The startup sequence of a server. Each step returns once the next step can rely on it. Shutdown closes the steps in
// reverse order.

import { answerQueries, auditOfflineChanges, dashboardUrl, startHttp } from '@robustmq/admin';
import {
  admitNode,
  connectMetaRole,
  detectJournalFiles,
  metaHint,
  type Node,
  preloadPlugins,
  reportReady,
  runsJournal,
  runsRole,
  STEPS,
  serveClients,
  startGrpc,
  startJournalRole,
  startMetaRole,
  startRegistration,
} from '@robustmq/roles';

export async function serve(node: Node): Promise<void> {
  const { steps } = node;
  await preloadPlugins(node);
  await detectJournalFiles(node);

  // Listen for gRPC, so that peers can reach this node. Each service returns UNAVAILABLE until it is mounted.
  const rpc = await steps.step(STEPS.grpc, {}, () => startGrpc(node, answerQueries(node)));
  await steps.step(STEPS.http, {}, () => startHttp(node));

  // A metadata node recovers the Raft log, finds its peers and elects a leader. Any other node connects to the
  // metadata nodes.
  const meta = runsRole(node, 'meta')
    ? await steps.step(STEPS.meta, { hint: metaHint(node) }, (signal) => startMetaRole(node, rpc, signal))
    : await steps.step(STEPS.meta, { hint: metaHint(node) }, (signal) => connectMetaRole(node, signal));

  // Refuse a copy of another node, a removed node, and a node of another cluster, before it changes anything.
  await steps.step(STEPS.admission, {}, (signal) => admitNode(node, meta, signal));

  // Recover the journal from disk and serve it to the other nodes.
  const journal = runsRole(node, 'journal')
    ? await steps.step(STEPS.journal, {}, async (signal) =>
        (await runsJournal(node, meta.client, signal)) ? startJournalRole(node, meta, rpc, { signal }) : undefined,
      )
    : undefined;

  // Register this node and its roles with the cluster.
  const registration = await steps.step(STEPS.registration, {}, (signal) =>
    startRegistration(node, meta, { signal, journal }),
  );
  await auditOfflineChanges(node, meta.client);

  // Join the other brokers, or wait on standby while the other roles keep running. The broker recovers its
  // sessions and then opens its listeners.
  if (runsRole(node, 'broker')) await serveClients(node, { rpc, meta, registration, journal });

  // Report readiness to the cluster and print the startup banner.
  await steps.step(STEPS.ready, {}, () => reportReady(node, registration, dashboardUrl));
}
