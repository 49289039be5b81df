// Finds the columns that can take no row, because of a value that the bridge itself supplies. Each message would
// otherwise be blamed for it, and become a dead letter.

import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Client, DatabaseError } from 'pg';
import type { SinkMessage } from '../contract/sink-interface.js';
import { BridgeError } from '../errors.js';
import { PayloadError } from '../payloads/message-fields.js';
import { ColumnMapping, isSuppliedByBridge } from './column-mapping.js';
import type { TargetTable } from './target-table.js';

/** The two forms of an id (sinks/message-id.ts): the shortest one of a log position, and a digest. */
const SAMPLE_IDS = ['0a1b2c3d-0-0-mjuohs00', '0a1b2c3d4e5f60718293a4b5c6d7e8f9'];

/** Converts a sample of each such column. Errors: INVALID_COLUMN. */
export async function checkSampleValues(
  columns: Readonly<Record<string, string>>,
  { client, table, clock }: { readonly client: Client; readonly table: TargetTable; readonly clock: Clock },
): Promise<void> {
  const types = await table.columnTypes(client);
  for (const [index, [name, template]] of Object.entries(columns).entries()) {
    if (!isSuppliedByBridge(template)) continue;
    // The other columns stay out, because a domain may refuse their NULL.
    const mapping = new ColumnMapping({ [name]: template });
    try {
      const rows = SAMPLE_IDS.map((id) => mapping.rowOf(sampleOf(id, clock), types.slice(index)));
      await client.query(table.convert, [`[${rows.join(',')}]`]);
    } catch (cause) {
      if (!(cause instanceof PayloadError) && (cause as DatabaseError).severity !== 'ERROR') throw cause;
      throw new BridgeError(
        'INVALID_COLUMN',
        `the column ${name} cannot take ${JSON.stringify(template)}, so messages would become dead letters: ${errorMessage(cause)}. Change its template or its type; \${id} needs text`,
        { cause },
      );
    }
  }
}

const sampleOf = (id: string, clock: Clock): SinkMessage => ({
  id,
  filter: '#',
  topic: 'sample',
  source: 'sample',
  wildcards: [],
  payload: Buffer.alloc(0),
  retain: false,
  properties: {},
  publishedAtMs: clock.wallTime(),
  offset: undefined,
});
