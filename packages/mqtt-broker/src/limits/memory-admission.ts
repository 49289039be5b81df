// Decides what a memory alarm refuses. docs/reference/memory.md has the same table.

/** At `high`, the broker refuses new stored state. At `critical`, it also refuses clients that it has no session for. */
export type MemoryPressure = 'normal' | 'high' | 'critical';

/** The pressure from which each request for memory is refused. */
const REFUSED_FROM = {
  'persistent session': 'high',
  /** Clean Start frees the session that it replaces. */
  'replacement session': 'never',
  /** A clean session, or one that a peer has. */
  'session on this node': 'critical',
  'sessions of a stopped broker': 'critical',
  'persistent subscription': 'high',
  'clean subscription': 'critical',
  /** Of the same filter, or within the number that a replaced session had. */
  'replacement subscription': 'never',
  'retained topic': 'high',
  'large retained growth': 'high',
  'delayed message': 'high',
} as const satisfies Readonly<Record<string, 'high' | 'critical' | 'never'>>;

export type MemoryRequest = keyof typeof REFUSED_FROM;

/**
 * Only a `client` can repeat a refused request. A `bridge` forwards messages that their source has acknowledged. The
 * `broker` publishes what it has accepted earlier (due delayed messages), and its reports on admitted clients.
 */
export type RequestOrigin = 'client' | 'bridge' | 'broker';

export function isAdmitted(request: MemoryRequest, origin: RequestOrigin, pressure: MemoryPressure): boolean {
  const from = REFUSED_FROM[request];
  if (pressure === 'normal' || origin !== 'client' || from === 'never') return true;
  return from === 'critical' && pressure === 'high';
}
