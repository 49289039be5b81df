// Describes the result of a rewind, for the API, the command and the dashboard. Pure.

import type { RewindResult } from '@robustmq/mqtt-broker';
import type { QueryResult } from './peer-query-schemas.js';
import { plural } from './status-descriptions.js';

const LISTED_MAX = 20;

const shortened = (items: string[], noun: string): string[] =>
  items.length > LISTED_MAX ? [...items.slice(0, LISTED_MAX), `and ${plural(items.length - LISTED_MAX, noun)}`] : items;

export function describeRewind(id: string, result: RewindResult): QueryResult<'rewind client'> {
  if (result.outcome === 'refused') return result;
  const { outcome, messages, isCountComplete, filters } = result;
  const warnings = shortened(result.warnings, 'more warning');
  const name = JSON.stringify(id);
  if (filters.length === 0) {
    const message = [`${name} has no subscription that can be rewound.`, ...warnings].join(' ');
    return { outcome: 'refused', reason: 'no-subscription', message };
  }
  const count = `${isCountComplete ? '' : 'at least '}${plural(messages, 'message')}`;
  const what = `${count} of ${shortened(filters, 'more filter').join(', ')}`;
  const say = {
    'dry-run': `${name} would receive ${what}.`,
    rewound: `${name} is rewound by ${what}. It receives them when it reconnects.`,
    unchanged: `${name} has no messages to rewind.`,
  }[outcome];
  return { say, outcome, messages, isCountComplete, warnings };
}
