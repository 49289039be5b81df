// If-Match and If-None-Match on changes (RFC 9110, 13.1). The entity tag of an item is its revision in quotes.

import type { IncomingHttpHeaders } from 'node:http';
import type { Precondition } from '@robustmq/mqtt-broker/access';
import { invalidField, OperationError } from '../operations/operation-error.js';
import type { Route } from './route.js';

const ENTITY_TAG = /(?:W\/)?"[^"\s]*"/g;

export const entityTag = (revision: unknown): string => `"${revision}"`;

/** Errors: INVALID_REQUEST. */
export function preconditionOf(route: Route, headers: IncomingHttpHeaders): Precondition | undefined {
  if (route.method === 'GET') return undefined;
  const [required, excluded] = ['If-Match', 'If-None-Match'].map((name) => {
    const value = headers[name.toLowerCase()];
    if (value === undefined) return undefined;
    // A caller that sends a condition relies on it, so it must not be ignored.
    if (!route.hasRevision) throw invalidField(name, 'this operation checks no revision');
    return parseTags(name, String(value));
  });
  return (revision) => {
    if (revision === undefined) {
      if (required !== undefined) throw failed('It does not exist, or was deleted after you read it.');
      return;
    }
    const matching = ['*', entityTag(revision)];
    if (required !== undefined && !required.some((tag) => matching.includes(tag)))
      throw failed(`It was changed after you read it, and has the revision ${revision}.`);
    if (excluded?.some((tag) => matching.includes(tag)))
      throw failed(`It already exists, with the revision ${revision}.`);
  };
}

function parseTags(header: string, value: string): string[] {
  if (value === '*') return [value];
  const tags = value.match(ENTITY_TAG);
  if (tags === null || /[^\s,]/.test(value.replace(ENTITY_TAG, '')))
    throw invalidField(header, 'must be a revision in double quotes, such as "42", or *');
  // RFC 9110 lets no weak tag satisfy If-Match. But a proxy that compresses weakens the tag of the same revision.
  return tags.map((tag) => tag.replace(/^W\//, ''));
}

const failed = (reason: string): OperationError =>
  new OperationError('PRECONDITION_FAILED', `The item was not changed. ${reason}`, {
    hint: 'Check its current state, and repeat your change if it still applies.',
  });
