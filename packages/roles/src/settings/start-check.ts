// Compares the settings of a start with the record of the last run. A start and `config check` both use it.

import type { MetaClient } from '@robustmq/meta-raft/client';
import { assertNoMistypedClaim, claimsUsedBy } from '@robustmq/mqtt-broker/internal';
import { type Config, type LoadedConfig, RuntimeError } from '@robustmq/node-runtime';
import { rowOf } from '@robustmq/node-runtime/internal';
import { CodedError } from '@robustmq/stdx/coded-error';
import { digestOf } from '../node-state/setting-digests.js';
import { type CheckedChange, describeHeldBack } from './change-check.js';
import { describeSettings, differingKeys } from './compare-settings.js';
import type { FoundSettings, LastSettings } from './last-settings.js';
import { accessOptions } from './options/access-options.js';
import { configuredQuotas } from './options/configured-quotas.js';

/** What to assume for data without a record, if a file with access rules lies unused beside it. */
export const presumedSettings = (file: string | undefined): FoundSettings | undefined =>
  file === undefined ? undefined : { record: { hasRules: true, file }, isOwn: true };

const claimsOf = (config: Config): string[] => claimsUsedBy(accessOptions(config), configuredQuotas(config));

/** The limits are recorded by value. */
function hasRisk(key: string): boolean {
  const row = rowOf(key.split('.'));
  const { tightens, deletes, deletesUncounted, removes, changesLogin } = row ?? {};
  if (/^bridges\..*\.client_id$/.test(key)) return true; // abandoned-inbound-queues.ts
  return row?.limit === undefined && [tightens, deletes, deletesUncounted, removes, changesLogin].some(Boolean);
}

/** Unlike other brokers, the next start on this node can compare the paths of files too. */
function digestsOf(config: Config): Record<string, string> {
  const { password_file: passwordFile, jwt } = config.mqtt.auth;
  return {
    ...describeSettings(config).digests,
    ...(passwordFile && { 'mqtt.auth.password_file': digestOf(passwordFile) }),
    ...(jwt.key_file && { 'mqtt.auth.jwt.key_file': digestOf(jwt.key_file) }),
  };
}

export const editableSettings = (config: Config): Required<Pick<LastSettings, 'claims' | 'digests'>> => ({
  claims: claimsOf(config),
  digests: Object.fromEntries(Object.entries(digestsOf(config)).filter(([key]) => hasRisk(key))),
});

/** Refuses a new claim that a reload would refuse as mistyped. Errors: CONFIG_INVALID, MetaError. */
export async function assertKnownClaims(
  { claims }: LastSettings,
  { config }: LoadedConfig,
  meta: MetaClient,
): Promise<void> {
  if (claims === undefined) return;
  const added = claimsOf(config).filter((name) => !claims.includes(name));
  await assertNoMistypedClaim(added, accessOptions(config), meta).catch((error: unknown) => {
    if (!(error instanceof CodedError) || error.code !== 'INVALID_OPTION') throw error;
    throw new RuntimeError('CONFIG_INVALID', error.message, { cause: error });
  });
}

const tableOf = (key: string): string | undefined => /^(?:bridges|queues|streams)\.[^.]+/.exec(key)?.[0];

/** Returns warnings about what a start holds back, and about the risky edits that it applies. */
export function describeStart({ digests: before }: LastSettings, checked: CheckedChange): string[] {
  const { heldBack, unconfirmed, loaded } = checked;
  const after = digestsOf(loaded.config);
  const has = (digests: object, table: string) => Object.keys(digests).some((key) => tableOf(key) === table);
  const edited = (before ? differingKeys(before, after).filter(hasRisk) : []).flatMap((key) => {
    const table = tableOf(key);
    if (table === undefined) return key;
    if (!has(before ?? {}, table)) return [];
    return has(after, table) ? key : `${table} (removed)`;
  });
  const applied = [...new Set([...unconfirmed, ...edited])];
  return [
    heldBack.length > 0 && describeHeldBack(heldBack),
    applied.length > 0 &&
      `a start applies these edits since the last run, which may delete messages or lock clients out: ${applied.join(', ')}`,
  ].filter((warning) => warning !== false);
}
