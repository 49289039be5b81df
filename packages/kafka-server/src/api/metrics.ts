import { errorName } from '@robustmq/kafka-wire';
import type { MetricsRegistry } from '@robustmq/stdx/metrics';

/** Why the server has closed a connection. */
export type CloseReason = 'limit' | 'refused' | 'timeout' | 'idle' | 'stalled' | 'malformed' | 'unsupported' | 'failed';

export class KafkaStats {
  connections = 0;
  fetchedRecords = 0;
  fetchedBytes = 0;
  scannedBytes = 0;
  readBytes = 0;
  bufferedBytes = 0;
  readonly requests = new Map<string, number>();
  /** By API and error name, separated by a space. */
  readonly errors = new Map<string, number>();
  readonly closed = new Map<string, number>();

  countClosed(reason: CloseReason): void {
    countUp(this.closed, reason);
  }

  countResponse(api: string, body: unknown): void {
    countUp(this.requests, api);
    this.#countErrors(api, body);
  }

  #countErrors(api: string, part: unknown): void {
    if (typeof part !== 'object' || part === null || Buffer.isBuffer(part)) return;
    if ('errorCode' in part && part.errorCode !== 0)
      countUp(this.errors, `${api} ${errorName(Number(part.errorCode))}`);
    for (const inner of Object.values(part)) this.#countErrors(api, inner);
  }
}

function countUp(counts: Map<string, number>, key: string): void {
  counts.set(key, (counts.get(key) ?? 0) + 1);
}

export function registerKafkaMetrics(metrics: MetricsRegistry, stats: KafkaStats): void {
  const counter = (name: string, help: string, read: Parameters<MetricsRegistry['counter']>[1]): void =>
    metrics.counter({ name, help }, read);
  const labeled =
    (counts: ReadonlyMap<string, number>, ...names: readonly string[]) =>
    () =>
      Array.from(counts, ([key, value]) => ({
        labels: Object.fromEntries(key.split(' ').map((label, n) => [names[n], label])),
        value,
      }));
  metrics.gauge({ name: 'kafka_connections', help: 'Open Kafka connections.' }, () => stats.connections);
  counter(
    'kafka_connections_closed_total',
    'Connections that the server closed, by reason: limit, refused, timeout, idle, stalled, malformed, unsupported or failed.',
    labeled(stats.closed, 'reason'),
  );
  counter('kafka_requests_total', 'Answered requests, by api.', labeled(stats.requests, 'api'));
  counter('kafka_errors_total', 'Error codes in responses, by api and error.', labeled(stats.errors, 'api', 'error'));
  counter('kafka_fetched_records_total', 'Records in Fetch responses.', () => stats.fetchedRecords);
  counter('kafka_fetched_bytes_total', 'The size of those records.', () => stats.fetchedBytes);
  counter(
    'kafka_scanned_bytes_total',
    'Stored bytes that fetches examined, including skipped messages.',
    () => stats.scannedBytes,
  );
  counter(
    'kafka_read_bytes_total',
    'Bytes read from storage. Fetches of the same range share a read.',
    () => stats.readBytes,
  );
  metrics.gauge(
    {
      name: 'kafka_buffered_bytes',
      help: 'Records in Fetch responses that are not sent yet. At 128 MiB, fetches wait.',
    },
    () => stats.bufferedBytes,
  );
}
