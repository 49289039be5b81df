// The startup sequence of broker-only: the steps of robust-server, without the metadata service.

import { answerQueries, auditOfflineChanges, dashboardUrl, startHttp } from '@robustmq/admin';
import {
  admitNode,
  connectMetaRole,
  detectJournalFiles,
  metaHint,
  type Node,
  preloadPlugins,
  reportReady,
  runsRole,
  STEPS,
  serveClients,
  startGrpc,
  startJournalRole,
  startRegistration,
  storesMessages,
} from '@robustmq/roles';

export async function serve(node: Node): Promise<void> {
  const { steps } = node;
  await preloadPlugins(node);
  await detectJournalFiles(node);
  const isBroker = runsRole(node, 'broker');
  const rpc = await steps.step(STEPS.grpc, {}, () => startGrpc(node, answerQueries(node)));
  await steps.step(STEPS.http, {}, () => startHttp(node));
  const meta = await steps.step(STEPS.meta, { hint: metaHint(node) }, (signal) => connectMetaRole(node, signal));
  await steps.step(STEPS.admission, {}, (signal) => admitNode(node, meta, signal));
  const journal = await steps.step(STEPS.journal, {}, async (signal) =>
    (await storesMessages(node, meta.client, signal))
      ? startJournalRole(node, meta, rpc, { signal, isFactorCapped: isBroker })
      : undefined,
  );
  const registration = await steps.step(STEPS.registration, {}, (signal) =>
    startRegistration(node, meta, { signal, journal }),
  );
  await auditOfflineChanges(node, meta.client);
  if (isBroker) await serveClients(node, { rpc, meta, registration, journal });
  await steps.step(STEPS.ready, {}, () => reportReady(node, registration, dashboardUrl));
}
