import * as z from 'zod';
import { PAGE, toTimestamp } from '../api-schemas/common-fields.js';
import { AuditEntryList } from '../api-schemas/index.js';
import { AuditLog } from './audit-log.js';
import { defineOperation } from './operation.js';
import { decodeCursor, firstPage } from './paging.js';

export const listAuditEntries = defineOperation({
  summary: 'Lists the audit log',
  method: 'GET',
  path: '/audit',
  role: 'admin',
  needs: 'metadata',
  input: z.strictObject({
    includePublishes: z
      .boolean()
      .default(true)
      .describe('False omits the messages that were published without `retain`.'),
    ...PAGE,
  }),
  output: AuditEntryList,
  run: async ({ includePublishes, limit, cursor }, { meta, clock }) => {
    const kinds = includePublishes ? undefined : (['change'] as const);
    const changes = await new AuditLog(await meta(), clock).newest(limit + 1, decodeCursor(cursor), kinds);
    const entries = changes.map(({ id, atMs, who, from, what }) => ({
      id,
      createdAt: toTimestamp(atMs),
      user: who,
      sourceHost: from,
      message: what,
    }));
    return firstPage(entries, limit, ({ id }) => id);
  },
});
