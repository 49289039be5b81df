// Sessions subscribe to a topic while its values are published, or just afterwards.
//
// Invariants:
//   - The last value that a persistent session sees is the last one published. It sees one if the values are retained.
//   - It gets no live value that was acknowledged before its SUBSCRIBE, unless its broker was lost before it could
//     store the subscription's start. Neither does a clean session, unless its broker was impaired.

import { ReasonCode } from '@robustmq/mqtt-broker/client';
import type { ToldConnect } from '../brokers/told-client.js';
import { connectToAny, type QueueDeps } from '../ledger/queue-clients.js';
import { STREAM_ROOT } from '../ledger/settings.js';
import { numberOf, quiet, Series } from './series.js';

const SESSION = { resumes: true, expirySeconds: 3_600 };
/** Outlasts the lag of a feed, and the write of a subscription's start. */
const STAY_MS = 300;

export async function checkNewSubscriptions(deps: QueueDeps, isOver: () => boolean): Promise<void> {
  // Without a subscriber, the earlier values would not be stored.
  for (let isSubscribed = false; !isSubscribed; ) {
    const { client, succeeds } = await connectToAny(deps, { clientId: 'archive', ...SESSION });
    isSubscribed = await succeeds(client.subscribe('state/#', 1));
    client.leave();
  }
  const checks: (() => Promise<void>)[] = [];
  while (!isOver()) {
    const series = new Series(`${deps.prng.pick(['state', STREAM_ROOT])}/${checks.length}`, deps.prng.between(2, 6));
    checks.push(await subscribeDuring(series, deps));
  }
  await quiet(deps, () => 0);
  await Promise.all(checks.map((check) => check()));
}

/** Resolves with the final check, which fetches what is still queued. */
async function subscribeDuring(series: Series, deps: QueueDeps): Promise<() => Promise<void>> {
  const { prng, deployment, pause, violate, count } = deps;
  const [retain, earlier] = [prng.chance(0.7), prng.between(1, series.length)];
  const live: number[] = [];
  const onMessage: ToldConnect['onMessage'] = (payload, acknowledge, packet) => {
    series.seen.push(numberOf(payload));
    if (!packet.retain) live.push(numberOf(payload));
    acknowledge(ReasonCode.success);
  };
  const session = prng.chance(0.8) && SESSION;
  const connect = () => connectToAny(deps, { clientId: `subscriber of ${series.topic}`, ...session, onMessage });
  const { client, succeeds, isLost } = await connect();
  let subscribed = Promise.resolve(false);
  const onAcknowledged = () => {
    if (series.acknowledged === earlier) subscribed = succeeds(client.subscribe(series.topic, 1));
  };
  await series.publish(deps, { retain, onAcknowledged });
  const isSubscribed = await subscribed;
  await pause(STAY_MS);
  const isUndisturbed = !isLost() && !deployment.isImpaired;
  const checkStart = () => {
    if (live.some((value) => value < earlier))
      violate(`a subscription to ${series.topic} after value ${earlier - 1} received the live values [${live}]`);
  };
  if (session || isUndisturbed) checkStart();
  client.leave();
  return async () => {
    if (!isSubscribed || !session) return;
    await connect();
    await quiet(deps, () => series.seen.length);
    if (isUndisturbed) count('undisturbed subscriptions');
    if (isUndisturbed) checkStart();
    if (series.seen.length > 0 || (retain && isUndisturbed)) series.checkLastValue(deps);
  };
}
