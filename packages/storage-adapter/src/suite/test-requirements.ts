// Defines tests that apply only to some drivers. A skipped test has the missing requirement at the end of its name.

import type { ShardStorage } from '../contract/shard-storage.js';
import type { OptionalCapability, SuiteOptions } from './suite-options.js';
import { it } from './test-runner.js';

export const OPTIONAL_CAPABILITIES: readonly OptionalCapability[] = [
  'compaction',
  'conditionalAppend',
  'groupGenerations',
  'idempotentAppend',
  'manyWriters',
  'offsetDeletion',
  'readByTag',
];

/** Requirements that follow from the options, and are therefore known before a storage is open. */
const MET_BY_OPTIONS = {
  givenClock: ({ clock }) => clock === 'given',
  manyOpeners: ({ openers }) => openers === 'many',
  openAt: ({ openAt }) => openAt !== undefined,
  persistent: ({ persistent }) => persistent,
  promptCompaction: ({ compacts }) => compacts !== 'later',
} satisfies Record<string, (options: SuiteOptions) => boolean>;

export type Requirement = OptionalCapability | keyof typeof MET_BY_OPTIONS;
export type DefineTest = (name: string, test: () => Promise<void>, timeoutMs?: number) => void;

export function hasCapability({ capabilities }: ShardStorage, capability: OptionalCapability): boolean {
  return capabilities[capability] === true || (capability === 'conditionalAppend' && capabilities.manyWriters === true);
}

export function defineTestIf(
  requirements: readonly Requirement[],
  context: { readonly options: SuiteOptions; readonly storage: ShardStorage },
): DefineTest {
  const { options } = context;
  const missing = requirements.find((one) =>
    isCapability(one) ? options.unsupportedCapabilities?.includes(one) : !MET_BY_OPTIONS[one](options),
  );
  return (name, test, timeoutMs) => {
    // The test does not apply to this driver, and its name says why.
    if (missing !== undefined) return it.skip(`${name} [needs ${missing}]`, test);
    // Without `unsupportedCapabilities`, only the open storage tells, and Jest cannot skip a test that has started.
    const applies = (): boolean =>
      requirements.filter(isCapability).every((one) => hasCapability(context.storage, one));
    it(name, async () => (applies() ? await test() : undefined), timeoutMs);
  };
}

function isCapability(requirement: Requirement): requirement is OptionalCapability {
  return !(requirement in MET_BY_OPTIONS);
}
