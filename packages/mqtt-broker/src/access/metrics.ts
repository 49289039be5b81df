// The metrics of bans and of the HTTP authorizer.

import type { MetricsRegistry } from '@robustmq/stdx/metrics';
import type { BanList } from './ban-list.js';
import { BAN_KINDS } from './ban-record-codec.js';

export function registerBanMetrics(metrics: MetricsRegistry, list: BanList, flappingBans: () => number): void {
  metrics.gauge({ name: 'mqtt_bans', help: 'Bans known to this node.' }, () => list.size);
  metrics.counter(
    { name: 'mqtt_banned_total', help: 'Clients refused or disconnected because of a ban, by kind.' },
    () => BAN_KINDS.map((kind) => ({ labels: { kind }, value: list.refused[kind] })),
  );
  metrics.counter({ name: 'mqtt_flapping_bans_total', help: 'Client ids banned for flapping.' }, flappingBans);
}

export function registerHttpAuthorizerMetrics(
  metrics: MetricsRegistry,
  outcomes: Readonly<Record<string, number>>,
): void {
  metrics.counter(
    { name: 'mqtt_http_authorizer_answers_total', help: 'Requests to the HTTP authorizer, by outcome.' },
    () => Object.entries(outcomes).map(([outcome, value]) => ({ labels: { outcome }, value })),
  );
}
