import { expect, it } from '@jest/globals';
import { loadConfig } from '@robustmq/node-runtime';
import { changedDefaults } from './changed-defaults.js';

const FACTS = {
  hasStoredUsers: true,
  hasStoredRules: false,
  localAnonymous: [],
  localConsumers: [],
  barredUsers: new Map(),
  hasUnallowedBridgeState: false,
};

function stepForViewer({ hasStoredRules }: { readonly hasStoredRules: boolean }): string | undefined {
  const facts = { ...FACTS, hasStoredRules, barredUsers: new Map([['ann', ['laptop']]]) };
  return changedDefaults({ loaded: loadConfig({}), isStored: false, facts }).find(({ refuses }) => refuses)?.text;
}

it('advises an allow rule for a read-only user only if it would not be the first rule', () => {
  expect(stepForViewer({ hasStoredRules: true })).toMatch(/add such a rule/);
  expect(stepForViewer({ hasStoredRules: false })).toMatch(
    /give them a user without that role.*deny all other clients/,
  );
  expect(stepForViewer({ hasStoredRules: false })).not.toMatch(/add such a rule/);
});

it.each([
  ['everywhere', false],
  ['loopback', false],
  ['nowhere', 'the anonymous clients "nodered"'],
])('names a local client beside a listener with anonymous = %s', (anonymous, refuses) => {
  const loaded = loadConfig({ set: [`mqtt.listeners.tcp.auth.anonymous=${anonymous}`] });
  const changes = changedDefaults({ loaded, isStored: false, facts: { ...FACTS, localAnonymous: ['nodered'] } });
  expect(changes.filter((one) => JSON.stringify(one).includes('nodered'))).toMatchObject([{ refuses }]);
});
