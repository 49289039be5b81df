// Invariant: after any takeovers, migrations and expiries, a broker's quota has the counts of its sessions.

import type { Deployment } from './deployment.js';
import type { Run } from './features.js';

/** Call it when no client connects or leaves. */
export async function checkQuotaCounts({ deployment, features, count, violate }: Run & { deployment: Deployment }) {
  if (!features.has('quotas')) return;
  await deployment.commandAll(async (broker) => {
    const { clients } = await broker.admin.clients({ limit: 100_000 });
    const sessions = clients.filter(({ clientId }) => broker.admin.identityOf(clientId) !== undefined); // no workers
    const details = await Promise.all(sessions.map(({ clientId }) => broker.admin.client(clientId)));
    const recount = {
      max_connections: sessions.filter(({ state }) => state !== 'away').length,
      max_sessions: details.filter((one) => one?.expirySeconds).length,
    };
    const [account] = (await broker.settings.quotaAccounts({ quota: 'all', limit: 1 })).accounts;
    for (const [name, expected] of Object.entries(recount)) {
      const used = account?.limits.find(({ limit }) => limit === name)?.used ?? 0;
      if (used !== expected) violate(`the quota counts ${used} for ${name}, and a recount ${expected}`);
    }
    count('quota sessions', recount.max_sessions);
  });
  for (const limits of deployment.limitCounts) count('quota delays', limits.countOf('quota_message_rate'));
}
