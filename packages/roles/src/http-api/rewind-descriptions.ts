// Describes the result of a rewind, and the messages that it leaves out. Pure.

import { quoteTopic } from '@robustmq/mqtt-broker/client';
import type { Rewind, RewindRequest } from '../api-schemas/index.js';
import type { RewindReport } from './peer-query-schemas.js';
import { plural } from './status-descriptions.js';

const WARNINGS_MAX = 20;

export function describeRewind(
  { id, stream }: Pick<RewindRequest, 'id' | 'stream'>,
  report: RewindReport,
): Omit<Rewind, 'node' | 'from'> {
  const { outcome, messages, isCountComplete, wasConnected, omitted } = report;
  const count = (amount: number) => `${isCountComplete ? '' : 'at least '}${plural(amount, 'message')}`;
  const name = JSON.stringify(id);
  const when = wasConnected
    ? 'It was disconnected, and receives them when it reconnects'
    : 'It is offline, and receives them when it connects';
  const say = {
    'dry-run': `${name} would receive ${count(messages)}.`,
    rewound: `${name} is rewound by ${count(messages)}. ${when}.`,
    unchanged: `${name} has no ${report.subscriptions.length === 0 ? 'subscriptions' : 'messages'} to rewind.`,
  }[outcome];
  const left = Object.entries({
    'published at QoS 0': omitted.qos0,
    'that expired': omitted.expired,
    'that the access rules deny': omitted.denied,
  }).flatMap(([why, amount]) => (amount === 0 ? [] : [`Not included: ${count(amount)} ${why}.`]));
  const warnings = [...left, ...new Set(report.subscriptions.flatMap((one) => warningsOf(one, stream)))];
  const more = warnings.splice(WARNINGS_MAX).length;
  if (more > 0) warnings.push(`And ${plural(more, 'more warning')}.`);
  return {
    ...{ say, outcome, messages, isCountComplete, warnings: warnings.map((text) => ({ say: text })) },
    subscriptions: report.subscriptions.map(({ topicFilter: filter, streams, isPartial: _, ...rest }) => ({
      ...{ filter, ...rest },
      streams: streams.map((one) => one.name),
    })),
  };
}

function warningsOf(
  { topicFilter, skipped, isPartial, streams }: RewindReport['subscriptions'][number],
  onlyStream: string | undefined,
): string[] {
  const filter = JSON.stringify(topicFilter);
  if (skipped !== undefined) {
    const entry = JSON.stringify(`NAME ${quoteTopic(topicFilter)}`);
    const why = {
      shared: 'a shared subscription has its own cursor',
      replay: 'a replay has its own cursor. Subscribe again to restart it',
      qos0: 'nothing is queued for a subscription at QoS 0',
      'no-stream': `no stream stores its topics. To store them from now on, add ${entry} to mqtt.topics.streams`,
    }[skipped];
    return [`${filter} is not rewound: ${why}.`];
  }
  const limits = streams.flatMap(({ name, limitedBy, isStartAssumed, activeSinceMs }) => [
    limitedBy === 'retention' && `The stream ${name} has deleted its older messages.`,
    limitedBy === 'subscription' && !isStartAssumed && `${filter} is rewound only to the start of the subscription.`,
    isStartAssumed && `${filter} has no recorded start, so it may get messages from before it was subscribed.`,
    activeSinceMs !== undefined && `The stream ${name} was added or changed after that time, so it may lack messages.`,
  ]);
  const outside =
    onlyStream === undefined
      ? `${filter} also matches topics without a stream, which are not rewound. To store them, extend mqtt.topics.streams.`
      : `${filter} matches topics outside the stream ${onlyStream}, which are not rewound.`;
  return [...limits, isPartial && outside].filter((text) => text !== false);
}
