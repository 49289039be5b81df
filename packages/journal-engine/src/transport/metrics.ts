// The metrics of both ends of the journal's gRPC service.

import type { MetricsRegistry } from '@robustmq/stdx/metrics';

type Readings<Name extends string> = Readonly<Record<Name, () => number>>;

export function registerServiceMetrics(
  metrics: MetricsRegistry,
  read: Readings<'appendStreams' | 'tailStreams' | 'unansweredBytes'>,
): void {
  metrics.gauge({ name: 'journal_rpc_append_streams', help: 'Clients that append over gRPC.' }, read.appendStreams);
  metrics.gauge({ name: 'journal_rpc_tail_streams', help: 'Clients that follow shards over gRPC.' }, read.tailStreams);
  metrics.gauge(
    { name: 'journal_rpc_unanswered_bytes', help: 'Bytes of in-flight appends received over gRPC.' },
    read.unansweredBytes,
  );
}

export function registerRemoteMetrics(
  metrics: MetricsRegistry,
  read: Readings<'pendingBytes' | 'unansweredBytes' | 'repeatedCalls'>,
): void {
  metrics.gauge(
    {
      name: 'journal_remote_pending_bytes',
      help: 'Bytes of appends to remote journal nodes that are accepted but not yet settled.',
    },
    read.pendingBytes,
  );
  metrics.gauge(
    { name: 'journal_remote_unanswered_bytes', help: 'Bytes of appends in flight to remote journal nodes.' },
    read.unansweredBytes,
  );
  metrics.counter(
    { name: 'journal_remote_repeated_calls_total', help: 'Retried calls to remote journal nodes.' },
    read.repeatedCalls,
  );
}
