import { expect, it } from '@jest/globals';
import { loadConfig } from '@robustmq/node-runtime';
import { changedDefaults } from './changed-defaults.js';

function stepForViewer({ hasStoredRules }: { readonly hasStoredRules: boolean }): string | undefined {
  const facts = {
    hasStoredUsers: true,
    hasStoredRules,
    localAnonymous: [],
    localConsumers: [],
    barredUsers: new Map([['ann', ['laptop']]]),
    hasUnallowedBridgeState: false,
  };
  return changedDefaults({ loaded: loadConfig({}), isStored: false, facts }).find(({ refuses }) => refuses)?.text;
}

it('advises an allow rule for a read-only user only if it would not be the first rule', () => {
  expect(stepForViewer({ hasStoredRules: true })).toMatch(/add such a rule/);
  expect(stepForViewer({ hasStoredRules: false })).toMatch(
    /give them a user without that role.*deny all other clients/,
  );
  expect(stepForViewer({ hasStoredRules: false })).not.toMatch(/add such a rule/);
});
