// A persistent session replaces its filter by an overlapping one again and again, with a small window and mostly
// without waiting for SUBACK. Sometimes it moves to another broker.
//
// Invariants:
//   - Every value arrives, and the first deliveries are in order, across QoS 1 and 2.
//   - Nothing is recorded as discarded.

import { ReasonCode } from '@robustmq/mqtt-broker/client';
import type { ToldConnect } from '../brokers/told-client.js';
import { type Connection, connectToAny, type QueueDeps } from '../ledger/queue-clients.js';
import { STREAM_ROOT } from '../ledger/settings.js';
import { numberOf, quiet, Series } from './series.js';

/** Fetches what is still queued, and checks it. Undefined if the session may have been without a filter. */
type Check = (() => Promise<void>) | undefined;

export async function checkReplacedFilters(deps: QueueDeps, isOver: () => boolean): Promise<void> {
  const checks: Check[] = [];
  while (!isOver()) {
    const prefix = `${deps.prng.pick(['plant', STREAM_ROOT])}/alarms${checks.length}`;
    checks.push(await replaceDuring(new Series(`${prefix}/7/fire`, 12), [`${prefix}/7/#`, `${prefix}/+/fire`], deps));
    await deps.pause(deps.prng.between(100, 1_000));
    const isRecorded = deps.deployment.serving.some(({ broker }) => broker?.stats.messagesDiscarded.unsubscribed);
    if (isRecorded && checks.every(Boolean)) deps.violate('a replaced filter has a record of discarded messages');
  }
  await quiet(deps, () => 0);
  await Promise.all(checks.map((check) => check?.()));
}

async function replaceDuring(series: Series, filters: [string, string], deps: QueueDeps): Promise<Check> {
  const { prng, deployment, pause, violate, count } = deps;
  const [clientId, ackMs] = [`subscriber of ${series.topic}`, prng.pick([0, 20, 200])];
  const onMessage: ToldConnect['onMessage'] = (payload, acknowledge) => {
    if (!series.seen.includes(numberOf(payload))) series.seen.push(numberOf(payload));
    void pause(ackMs).then(() => acknowledge(ReasonCode.success));
  };
  const connect = () =>
    connectToAny(deps, { clientId, resumes: true, expirySeconds: 3_600, receiveMaximum: prng.pick([1, 4]), onMessage });
  const replace = async ({ client, succeeds }: Connection): Promise<boolean> => {
    filters.reverse();
    const subscribed = succeeds(client.subscribe(filters[0], 2));
    if (prng.chance(0.3) && !(await subscribed)) return false;
    return (await Promise.all([subscribed, succeeds(client.unsubscribe(filters[1]))])).every(Boolean);
  };
  let connection = await connect();
  const isSubscribed = await replace(connection);
  let isPublishing = isSubscribed;
  const published = series.publish(deps, { mixesQoS: true }).finally(() => (isPublishing = false));
  let isGranted = isSubscribed;
  while (isPublishing && isGranted) {
    await pause(prng.between(1, 60));
    isGranted = await replace(connection);
    count('replaced filters');
    if (!isGranted || prng.chance(0.7)) continue;
    connection.client.leave();
    connection = await connect();
  }
  await published;
  connection.client.leave();
  // During a fault, the SUBSCRIBE may have been refused, and the UNSUBSCRIBE behind it accepted.
  if (!isSubscribed || (!isGranted && deployment.isImpaired)) return undefined;
  return async () => {
    await connect();
    await quiet(deps, () => series.seen.length);
    if (series.seen.length < series.acknowledged || series.seen.some((value, index) => value !== index))
      violate(`${series.acknowledged} values of ${series.topic} were acknowledged, but [${series.seen}] arrived`);
  };
}
