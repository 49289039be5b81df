import type { Backoff } from '@robustmq/stdx/backoff';
import { type Clock, keepProcessAliveFor } from '@robustmq/stdx/clock';
import { retry } from '@robustmq/stdx/retry';
import { MqttError } from '../../protocol/errors.js';
import type { ServerConnector } from './server-connector.js';

/** How long a reconnect is retried. Longer than the failover of a cluster. */
const RECONNECT_MS_MAX = 30_000;
/**
 * How long a refused login is retried. A password function may return its cached token for some seconds after the
 * server regards it as expired.
 */
const REFUSED_MS_MAX = 10_000;

interface ReconnectDeps {
  readonly clock: Clock;
  readonly connector: ServerConnector;
  readonly delays: () => Backoff;
}

/** Repeats `open` while its error can pass. Errors: those of its last attempt, and the signal's reason. */
export function reconnect<Opened>(
  open: () => Promise<Opened>,
  { clock, connector, delays }: ReconnectDeps,
  signal: AbortSignal,
): Promise<Opened> {
  let refusedAtMs: number | undefined;
  const isRetryable = (error: unknown): boolean => {
    if (!(error instanceof MqttError)) return false;
    if (error.code !== 'NOT_AUTHORIZED') return error.next !== 'never';
    refusedAtMs ??= clock.now();
    return connector.hasPasswordFunction && clock.now() - refusedAtMs < REFUSED_MS_MAX;
  };
  const deadlineMs = clock.now() + RECONNECT_MS_MAX;
  return keepProcessAliveFor(clock, retry(open, { clock, signal, delays: delays(), deadlineMs, isRetryable }));
}
