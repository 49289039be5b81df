// Two informational health checks: which quotas are refusing requests, and which backlogs caused the size limit to
// delete messages. Neither is a fault of the node, so both pass, with a detail text.

import type { MetaClient } from '@robustmq/meta-raft/client';
import type { RunningBroker } from '@robustmq/mqtt-broker/internal';
import { DeletionStore } from '@robustmq/mqtt-broker/internal';
import type { CheckResult } from '@robustmq/node-runtime';
import { formatByteSize } from '@robustmq/stdx/byte-size';
import { waitAtMost } from '@robustmq/stdx/pause';
import { shortText } from '@robustmq/stdx/rate-limited-log';
import { type BacklogReport, mayNameClients, reportBacklogs } from '../../node/backlog-report.js';
import type { Node } from '../../node/node.js';

type ReportingNode = Pick<Node, 'app' | 'clock' | 'config' | 'facts' | 'log'>;

/** The shortest time between two measurements of the backlogs, and the longest that one may take. */
const MEASURE_MS = 5_000;
/** The shortest time between two warnings in the log. */
const LOG_MS = 60_000;
/**
 * A discard is recorded in the metadata within this time. Before that, a missing record does not mean that an operator
 * has confirmed it.
 */
const RECORDED_MS = 3_000;
/** How long the health check waits for the metadata. */
const METADATA_MS_MAX = 200;
const NAMED_MAX = 3;

export function reportQuotas({ settings: { refusingQuotas } }: RunningBroker, { app }: Pick<Node, 'app'>): CheckResult {
  if (refusingQuotas.length === 0) return { ok: true };
  return {
    ok: true,
    detail: `messages or clients are refused by ${refusingQuotas.join(', ')}: ${app.name} quotas list`,
  };
}

/** Returns a check that names the backlogs at the time of the last deletion, until the losses are confirmed. */
export function reportSizeLimit(node: ReportingNode, broker: RunningBroker, meta: MetaClient) {
  const { clock, config, log } = node;
  let report: { readonly text: string; readonly atMs: number } | undefined;
  let measuredMs = Number.NEGATIVE_INFINITY;
  let loggedMs = Number.NEGATIVE_INFINITY;
  broker.admin.sizeLimit.onDeleted(({ bytes, limitBytes }) => {
    if (clock.now() - measuredMs < MEASURE_MS) return;
    measuredMs = clock.now();
    const cause = `queued messages were deleted, probably by the size limit: a message shard holds ${formatByteSize(bytes)} of ${formatByteSize(limitBytes)}`;
    void reportBacklogs(node, MEASURE_MS).then((backlogs) => {
      const text = `${cause}. ${describeRemedy(backlogs)}`;
      const unnamed = `${cause}. The log names the largest backlogs`;
      report = { text: mayNameClients(config, 'health') ? text : unnamed, atMs: clock.now() };
      if (clock.now() - loggedMs < LOG_MS) return;
      loggedMs = clock.now();
      log.warn(text);
    });
  });
  let reading: Promise<void> | undefined;
  const forgetIfConfirmed = async (known: typeof report): Promise<void> => {
    const hasUnconfirmedLosses = await new DeletionStore(meta).hasUnconfirmed().catch(() => true);
    if (!hasUnconfirmedLosses && report === known) report = undefined;
    reading = undefined;
  };
  return async (): Promise<CheckResult> => {
    if (report !== undefined && clock.now() - report.atMs >= RECORDED_MS) {
      reading ??= forgetIfConfirmed(report);
      await waitAtMost(clock, METADATA_MS_MAX, reading);
    }
    return report === undefined ? { ok: true } : { ok: true, detail: report.text };
  };
}

function describeRemedy({ items, unreachableNodes }: BacklogReport): string {
  const prevention = 'limit the publishers with quotas.NAME.stored_per_day, or raise journal.retention_total_size';
  const [largest] = items;
  const none = unreachableNodes.length === 0 ? 'No single backlog is large' : 'The backlogs could not be measured';
  if (largest === undefined) return `${none}. To prevent this, ${prevention}`;
  const named = items
    .slice(0, NAMED_MAX)
    .map(({ kind, name, bytes }) => `${kind} ${JSON.stringify(shortText(name))} (${formatByteSize(bytes)})`);
  return `Largest backlogs: ${named.join(', ')}. ${largest.advice}: \`${largest.command}\`. To prevent this, ${prevention}`;
}
