// A publisher sends values of mixed sizes without waiting, until its storage quota refuses one. It then retries from
// that value on, while the operator raises the quota.
//
// Invariant: no value overtakes a refused one, so the subscriber sees each for the first time in order.

import { ReasonCode } from '@robustmq/mqtt-broker/client';
import type { ToldConnect } from '../brokers/told-client.js';
import { connectToAny, type QueueDeps } from '../ledger/queue-clients.js';
import { BURST_USER } from '../ledger/settings.js';
import { numberOf, quiet, Series } from './series.js';

export async function checkRefusedBursts(deps: QueueDeps, isOver: () => boolean): Promise<void> {
  const { features, violate } = deps;
  if (!features.has('quotas')) return;
  const all = new Map<string, Series>();
  const onMessage: ToldConnect['onMessage'] = (payload, acknowledge, { topicName }) => {
    const seen = all.get(topicName)?.seen;
    if (!seen?.includes(numberOf(payload))) seen?.push(numberOf(payload));
    acknowledge(ReasonCode.success);
  };
  const connect = () => connectToAny(deps, { clientId: 'bursts', resumes: true, expirySeconds: 3_600, onMessage });
  for (let isSubscribed = false; !isSubscribed; ) {
    const { client, succeeds } = await connect();
    isSubscribed = await succeeds(client.subscribe('bursts/#', 1));
  }
  while (!isOver()) {
    const series = new Series(`bursts/${all.size}`, 24);
    all.set(series.topic, series);
    await publishInBursts(series, deps);
  }
  await quiet(deps, () => 0);
  await connect();
  await quiet(deps, () => [...all.values()].reduce((sum, { seen }) => sum + seen.length, 0));
  for (const { topic, acknowledged, seen } of all.values())
    if (seen.length < acknowledged || seen.some((value, index) => index < acknowledged && value !== index))
      violate(`${acknowledged} values of ${topic} were acknowledged, but [${seen}] arrived`);
}

/** Gives up after any failure other than a refusal. */
async function publishInBursts(series: Series, deps: QueueDeps): Promise<void> {
  const { prng, deployment, pause, count, violate } = deps;
  const { topic, length } = series;
  const { client, isLost } = await connectToAny(deps, { clientId: `publisher of ${topic}`, username: BURST_USER });
  const contents = Array.from({ length }, (_, value) => ({
    payload: `${topic} ${value}`,
    bytes: prng.pick([0, 0, 700]),
  }));
  for (let reason: ReasonCode | undefined = ReasonCode.quotaExceeded; reason === ReasonCode.quotaExceeded; ) {
    const requests = contents.slice(series.acknowledged).map((one) => client.publish({ topic, ...one, qos: 1 }));
    const reasons = (await deployment.response(Promise.all(requests), isLost)) ?? [];
    const failed = reasons.findIndex((one) => one !== ReasonCode.success);
    series.acknowledged += failed < 0 ? reasons.length : failed;
    reason = reasons[failed];
    if (reason !== ReasonCode.quotaExceeded) break;
    count('refused bursts');
    if (reasons.includes(ReasonCode.success, failed))
      violate(`a value of ${topic} overtook a refused one: [${reasons}]`);
    deployment.settings.burstBytesPerDay += 2048;
    void deployment.reload(); // it arrives before, during or after the retry
    await pause(prng.pick([0, 100, 1_000]));
  }
  client.leave();
}
