// All nodes are asked for the session, and only its owner receives the rewind. If all received it, a client that
// reconnects to another node could be rewound there a second time.

import type { RewindResult } from '@robustmq/mqtt-broker';
import { pause } from '@robustmq/stdx/pause';
import { formatTime, parseTime } from '@robustmq/stdx/time-parser';
import * as z from 'zod';
import { clientId } from '../api-schemas/common-fields.js';
import { Rewind, RewindPreview } from '../api-schemas/index.js';
import { closestMatch } from '../peer-queries/closest-match.js';
import type { PeerQueryFanOut } from '../peer-queries/peer-query-fan-out.js';
import type { Input } from '../peer-queries/peer-query-schemas.js';
import { plural } from '../peer-queries/status-descriptions.js';
import { assertNoSession, findClient } from './clients.js';
import { type Context, defineOperation } from './operation.js';
import { OperationError } from './operation-error.js';

/** A migrating session is briefly on no node, or on one that is about to release it. */
const ATTEMPTS_MAX = 4;
const RETRY_MS = 250;
/** The number of similar ids that each node returns per search. */
const CANDIDATES_MAX = 200;
const LISTED_MAX = 20;

const RewindRequest = z.strictObject({
  clientId: clientId.min(1),
  from: z.string().describe('`14:00`, `2h`, `yesterday`, `2026-11-24T18:00:00Z`, `earliest` or `offset-4711`.'),
  timeZone: z.string().max(64).default('UTC').describe('The time zone of `from`, such as Europe/Berlin.'),
  stream: z.string().max(1024).optional().describe('Rewinds only this stream.'),
});

export const rewindSession = defineOperation({
  summary: 'Delivers past messages to a client again',
  method: 'POST',
  path: '/sessions/{clientId}/rewind',
  role: 'operate',
  needs: 'cluster',
  input: RewindRequest,
  output: Rewind,
  previewOutput: RewindPreview,
  // A rewind only moves a session backward, so it skips no queued message.
  preview: async (input, context) => ({ ...(await rewindAtOwner(dryRunOf(input, context), context)), wouldDelete: {} }),
  run: async (input, context) => {
    const request = dryRunOf(input, context);
    // The audit entry precedes the rewind, so that no crash loses it. A dry run keeps refusals out of the log.
    const preview = await rewindAtOwner(request, context);
    if (preview.messageCount === 0 && preview.messageCountIsExact) return preview;
    const scope = request.stream === undefined ? '' : ` in the stream ${request.stream}`;
    await context.auditFirst(`requested a rewind of the client ${request.id} from ${request.from}${scope}`);
    return await rewindAtOwner({ ...request, dryRun: false }, context);
  },
  audit: () => undefined,
});

const dryRunOf = (input: z.output<typeof RewindRequest>, { clock }: Context<'cluster'>): Input<'rewind client'> => ({
  id: input.clientId,
  from: readStart(input.from, input.timeZone, clock.wallTime()),
  stream: input.stream,
  dryRun: true,
});

/** Returns the start as text that means the same at any time and in any time zone. Errors: INVALID_REQUEST. */
function readStart(text: string, timeZone: string, nowMs: number): string {
  const invalid = (field: string, message: string) =>
    new OperationError('INVALID_REQUEST', `${message}.`, { fields: [{ field, message }] });
  try {
    formatTime(nowMs, timeZone);
  } catch {
    throw invalid('timeZone', `${JSON.stringify(timeZone)} is not a time zone: write a name such as Europe/Berlin`);
  }
  const start = parseTime(text, { nowMs, timeZone });
  if (start.kind === 'invalid') throw invalid('from', start.why);
  return start.kind === 'time' ? formatTime(start.timestampMs, timeZone) : text.trim().toLowerCase();
}

/** Errors: CLIENT_NOT_FOUND, NOT_REWINDABLE, NODE_UNAVAILABLE. */
async function rewindAtOwner(request: Input<'rewind client'>, context: Context<'cluster'>): Promise<Rewind> {
  const { cluster, clock } = context;
  const name = JSON.stringify(request.id);
  const tryAgain = (why: string) =>
    new OperationError('NODE_UNAVAILABLE', `${why}. Nothing was changed. Try again later.`);
  for (let attempt = 1; ; attempt++) {
    const { node, mayBeOn } = await findClient(cluster, request.id);
    if (node !== undefined) {
      const asked = await cluster.query('rewind client', request, node);
      const [result] = asked.answers;
      if (result === undefined) {
        const { reason = 'it has stopped', failure } = asked.missing.find((one) => one.node === node) ?? {};
        if (failure === 'unsupported') throw cannot(`${name} is on node ${node}, whose version cannot rewind a client`);
        const effect = request.dryRun ? 'Nothing was changed.' : 'The client may or may not have been rewound.';
        throw new OperationError('NODE_UNAVAILABLE', `Node ${node} has the session, but failed: ${reason}. ${effect}`);
      }
      if (result.outcome !== 'refused') return { ...describe(name, result), sessionNodeId: node, from: request.from };
      if (result.reason === 'not-persistent') throw cannot(result.message, await hint(cluster, request.id));
      if (result.reason !== 'busy' && result.reason !== 'unknown') throw cannot(result.message);
    } else if (mayBeOn.length > 0) {
      const nodes = mayBeOn.map((one) => `node ${one.node}, which did not respond (${one.reason})`);
      throw tryAgain(`The session of ${name} may be on ${nodes.join(', or on ')}`);
    }
    if (attempt < ATTEMPTS_MAX) await pause(clock, RETRY_MS);
    else if (node !== undefined) throw tryAgain(`${name} is connecting or moving to another node`);
    else break;
  }
  await assertNoSession(request.id, [], context);
  throw new OperationError('CLIENT_NOT_FOUND', `${name} has no session.${await hint(cluster, request.id)}`);
}

const cannot = (why: string, more = '') => new OperationError('NOT_REWINDABLE', `Cannot rewind: ${why}.${more}`);

const shortened = (items: string[], noun: string): string[] =>
  items.length > LISTED_MAX ? [...items.slice(0, LISTED_MAX), `and ${plural(items.length - LISTED_MAX, noun)}`] : items;

/** Errors: NOT_REWINDABLE. */
function describe(name: string, { filters, ...report }: Exclude<RewindResult, { outcome: 'refused' }>) {
  const warnings = shortened(report.warnings, 'more warning');
  if (filters.length === 0)
    throw cannot(`${name} has no subscription that can be rewound`, ['', ...warnings].join(' '));
  const count = `${report.isCountComplete ? '' : 'at least '}${plural(report.messages, 'message')}`;
  const what = `${count} of ${shortened(filters, 'more filter').join(', ')}`;
  const message = {
    'dry-run': `${name} would receive ${what}.`,
    rewound: `${name} is rewound by ${what}. It receives them when it reconnects.`,
    unchanged: `${name} has no messages to rewind.`,
  }[report.outcome];
  const { outcome, messages: messageCount, isCountComplete: messageCountIsExact } = report;
  return { message, rewound: outcome === 'rewound', messageCount, messageCountIsExact, warnings };
}

/** Suggests the nearest id. A typing error leaves a part of the id intact, so the nodes search for its parts. */
async function hint(cluster: PeerQueryFanOut, id: string): Promise<string> {
  const cuts = [2, Math.ceil(id.length / 3), Math.ceil((2 * id.length) / 3), id.length];
  const parts = new Set(cuts.flatMap((cut) => [id.slice(0, -cut), id.slice(cut)]));
  const found = await Promise.all(
    Array.from(parts, (matching) => cluster.query('clients', { matching, limit: CANDIDATES_MAX })),
  );
  const ids = new Set(found.flatMap(({ answers }) => answers.flatMap(({ clients }) => clients.map((one) => one.id))));
  ids.delete(id);
  const nearest = closestMatch(id, ids)?.text ?? [...ids].find((one) => one.toLowerCase().includes(id.toLowerCase()));
  return nearest === undefined ? '' : ` Did you mean ${JSON.stringify(nearest)}?`;
}
