import { readFileSync } from 'node:fs';
import { expect, it } from '@jest/globals';
import { isAdmitted, type MemoryRequest } from './memory-admission.js';

const MANUAL = readFileSync(new URL('../../../../docs/reference/memory.md', import.meta.url), 'utf8').split('\n');

/** Words from the manual's row for each request. */
const ROWS: Record<MemoryRequest, string> = {
  'persistent session': 'a new persistent session',
  'persistent subscription': 'a new subscription of one',
  'retained topic': 'on a new topic',
  'large retained growth': 'more than 256 bytes',
  'delayed message': 'a delayed message',
  'session on this node': 'whose session this node does not have',
  'clean subscription': 'subscription of a clean session',
  'sessions of a stopped broker': 'adopting',
  'replacement session': 'Clean Start',
  'replacement subscription': 'as many subscriptions',
};

it.each(Object.keys(ROWS) as MemoryRequest[])('decides on a %s as the manual says', (request) => {
  const row = MANUAL.find((line) => line.startsWith('|') && line.includes(ROWS[request]));
  const [normal, high, critical] = (['normal', 'high', 'critical'] as const).map((pressure) => {
    expect([isAdmitted(request, 'bridge', pressure), isAdmitted(request, 'broker', pressure)]).toEqual([true, true]);
    return isAdmitted(request, 'client', pressure) ? 'accepted' : 'refused';
  });
  expect(normal).toBe('accepted');
  expect(row).toContain(`| ${high} | ${critical} |`);
});
