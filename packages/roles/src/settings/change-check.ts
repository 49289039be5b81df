// Decides what an edit of a broker's own settings may do without a confirmation. A reload, SIGHUP, a start and
// `config check` all ask checkChange(), which takes its risks from assessChanges(), as `config apply` does. Pure.

import { isAmong, type LoadedConfig } from '@robustmq/node-runtime';
import {
  assessChanges,
  isConfirmedIn,
  type Limit,
  type Limits,
  limitsIn,
  type Risk,
  withLimits,
} from '@robustmq/node-runtime/internal';
import { ACCESS_KEYS } from './node-settings.js';
import { DEAD_LETTER_STREAM } from './options/queues-and-streams.js';

interface Baseline {
  /** The last confirmed limits. */
  readonly limits: Limits;
  /** The settings of the running broker. A start has none. */
  readonly running?: Readonly<Record<'effective' | 'requested', LoadedConfig>>;
  /** Whether a shorter time limit may keep its confirmed value while the other settings apply. */
  readonly mayWait: (limit: Limit) => boolean;
}

export interface CheckedChange {
  /** The new settings, with the confirmed values of the limits in `heldBack`. */
  readonly loaded: LoadedConfig;
  /** The shorter time limits that wait for a confirmation. */
  readonly heldBack: readonly Limit[];
  /** The other changed settings that need one. A reload is refused for them, and a start logs them. */
  readonly unconfirmed: readonly string[];
}

export function checkChange({ limits, running, mayWait }: Baseline, next: LoadedConfig): CheckedChange {
  const complete = withDeadLetterStream(next);
  const all = limitsIn(complete.config);
  const lowerKeys = keysAtRisk(withLimits(complete, limits), complete, DELETING);
  const lower = all.filter((limit) => lowerKeys.includes(limit.key) && !isConfirmedIn(next.config, limit));
  const heldBack = lower.filter((limit) => limit.kind === 'time' && mayWait(limit));
  const others = running ? otherRisks(running, next).filter((key) => !all.some((limit) => limit.key === key)) : [];
  return {
    loaded: holdBack(next, heldBack, limits),
    heldBack,
    unconfirmed: [...lower.flatMap((limit) => (heldBack.includes(limit) ? [] : limit.key)), ...others],
  };
}

const DELETING: readonly Risk[] = ['tightens', 'deletes'];

const keysAtRisk = (before: LoadedConfig, after: LoadedConfig, risks: readonly Risk[]): string[] => [
  ...new Set(assessChanges(before, after).risks.flatMap(({ risk, key }) => (risks.includes(risk) ? key : []))),
];

const isAccess = (key: string): boolean => isAmong(key, ACCESS_KEYS) || key.startsWith('queues.');

/** A revocation must not wait, so an access setting needs a confirmation only if it can lock every client out. */
function otherRisks({ effective, requested }: NonNullable<Baseline['running']>, next: LoadedConfig): string[] {
  // An edit that awaits a restart was confirmed when it was first read.
  const newlyRead = keysAtRisk(requested, next, DELETING);
  return [
    ...keysAtRisk(effective, next, DELETING).filter((key) => !isAccess(key) && newlyRead.includes(key)),
    ...keysAtRisk(effective, next, ['tightens', 'changesLogin']).filter(isAccess),
  ];
}

/** The stream of the dead letters has limits even if no table declares it. */
function withDeadLetterStream(loaded: LoadedConfig): LoadedConfig {
  const { name, topicFilter: filter, retentionMs } = DEAD_LETTER_STREAM;
  const { config } = loaded;
  const hasOther = Object.values(config.streams).some((one) => one.filter.startsWith('$refused/'));
  if (Object.hasOwn(config.streams, name) || hasOther) return loaded;
  const stream = { filter, retention_ms: retentionMs, max_bytes: 0, store: 'strict' };
  return {
    ...loaded,
    config: { ...config, streams: { ...config.streams, [name]: stream } },
    given: new Map(loaded.given).set(`streams.${name}.filter`, filter),
    origins: new Map(loaded.origins).set(`streams.${name}.filter`, 'the stream of the dead letters'),
  };
}

/** Returns the settings with the confirmed values of `heldBack`. */
export function holdBack(loaded: LoadedConfig, heldBack: readonly Limit[], confirmed: Limits): LoadedConfig {
  const kept = Object.entries(confirmed).filter(([key]) => heldBack.some((one) => one.key === key));
  const needsTable = heldBack.some(({ key }) => isAmong(key, [`streams.${DEAD_LETTER_STREAM.name}`]));
  return withLimits(needsTable ? withDeadLetterStream(loaded) : loaded, Object.fromEntries(kept));
}

/**
 * Returns the confirmed limits once these settings apply. Those of a removed stream or bridge stay, because one that
 * takes its name gets its messages.
 */
export const limitsAfter = (before: Limits | undefined, loaded: LoadedConfig): Limits => ({
  ...before,
  ...Object.fromEntries(limitsIn(withDeadLetterStream(loaded).config).map(({ key, value }) => [key, value])),
});

export const describeHeldBack = (limits: readonly Limit[]): string =>
  `${limits.map(({ key }) => key).join(', ')} ${limits.length === 1 ? 'keeps its' : 'keep their'} longer value, because a shorter one deletes messages. To confirm the edit, run \`reload --yes\`, or set confirm = ${JSON.stringify(limits.map(({ entry }) => entry))}`;
