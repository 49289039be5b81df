// Relates the topics of Sparkplug's birth certificates to those of the births that they copy.

import { intersectionOf } from './topic-filter.js';

/** The topic of a certificate is this prefix, followed by the topic of its birth. */
export const CERTIFICATES = '$sparkplug/certificates/';

/** The births of edge nodes and of devices. No other message has a certificate. */
export const BIRTH_FILTERS = ['spBv1.0/+/NBIRTH/+', 'spBv1.0/+/DBIRTH/+/+'] as const;

/** Returns the births whose certificates a topic or filter matches. */
export function birthsOf(topic: string): string[] {
  if (!topic.startsWith('$sparkplug/')) return [];
  return BIRTH_FILTERS.flatMap(
    (births) => intersectionOf(topic, CERTIFICATES + births)?.slice(CERTIFICATES.length) ?? [],
  );
}
