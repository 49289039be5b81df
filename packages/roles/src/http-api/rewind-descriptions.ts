// Describes the result of a rewind, for the API, the command and the dashboard. Pure.

import type { RewindReport } from '@robustmq/mqtt-broker';
import { quoteTopic } from '@robustmq/mqtt-broker/client';
import type { QueryResult } from './peer-query-schemas.js';
import { plural } from './status-descriptions.js';

const LISTED_MAX = 20;

const shortened = (items: string[], noun: string): string[] =>
  items.length > LISTED_MAX ? [...items.slice(0, LISTED_MAX), `and ${plural(items.length - LISTED_MAX, noun)}`] : items;

export function describeRewind(id: string, report: RewindReport): QueryResult<'rewind client'> {
  const { outcome, messages, isCountComplete, subscriptions } = report;
  const count = (amount: number) => `${isCountComplete ? '' : 'at least '}${plural(amount, 'message')}`;
  const omitted = Object.entries({
    'published at QoS 0': report.omitted.qos0,
    'that expired': report.omitted.expired,
    'that the access rules deny': report.omitted.denied,
  }).flatMap(([why, amount]) => (amount === 0 ? [] : [`Not included: ${count(amount)} ${why}.`]));
  const warnings = shortened([...omitted, ...new Set(subscriptions.flatMap(warningsOf))], 'more warning');
  const filters = subscriptions.filter(({ skipped }) => skipped === undefined).map(({ topicFilter }) => topicFilter);
  const name = JSON.stringify(id);
  if (filters.length === 0) {
    const message = [`${name} has no subscription that can be rewound.`, ...warnings].join(' ');
    return { outcome: 'refused', reason: 'no-subscription', message };
  }
  const what = `${count(messages)} of ${shortened(filters, 'more filter').join(', ')}`;
  const say = {
    'dry-run': `${name} would receive ${what}.`,
    rewound: `${name} is rewound by ${what}. It receives them when it reconnects.`,
    unchanged: `${name} has no messages to rewind.`,
  }[outcome];
  return { say, outcome, messages, isCountComplete, warnings };
}

function warningsOf({ topicFilter, skipped, isPartial, streams }: RewindReport['subscriptions'][number]): string[] {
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
  const outside = `${filter} also matches topics outside the rewound streams. See mqtt.topics.streams.`;
  return [...limits, isPartial && outside].filter((text) => text !== false);
}
