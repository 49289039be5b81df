import { JOURNAL_SERVICES, REPLICA_SERVICES } from '@robustmq/journal-engine';
import { META_SERVICES } from '@robustmq/meta-raft';

/** Returns the gRPC services of a node's roles. */
export function servicesOf(hasRole: (role: 'meta' | 'journal') => boolean): typeof META_SERVICES {
  return [
    ...(hasRole('meta') ? META_SERVICES : []),
    ...(hasRole('journal') ? [...JOURNAL_SERVICES, ...REPLICA_SERVICES] : []),
  ];
}
