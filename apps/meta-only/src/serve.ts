// The startup sequence of meta-only: the steps of robust-server, without the journal and the broker.

import { answerQueries, auditOfflineChanges, dashboardUrl, startHttp } from '@robustmq/admin';
import {
  admitNode,
  metaHint,
  type Node,
  reportReady,
  STEPS,
  startGrpc,
  startMetaRole,
  startRegistration,
  warnOfMessages,
} from '@robustmq/roles';

export async function serve(node: Node): Promise<void> {
  const { steps } = node;
  const rpc = await steps.step(STEPS.grpc, {}, () => startGrpc(node, answerQueries(node)));
  await steps.step(STEPS.http, {}, () => startHttp(node));
  const meta = await steps.step(STEPS.meta, { hint: metaHint(node) }, (signal) => startMetaRole(node, rpc, signal));
  await steps.step(STEPS.admission, {}, (signal) => admitNode(node, meta, signal));
  const registration = await steps.step(STEPS.registration, {}, (signal) => startRegistration(node, meta, { signal }));
  await auditOfflineChanges(node, meta.client);
  await steps.step(STEPS.ready, {}, () => reportReady(node, registration, dashboardUrl));
  await warnOfMessages(node, meta.client);
}
