import { expect, it } from '@jest/globals';
import { checkSettings, type SettingsReport } from './settings-health.js';

const TAKEOVER = 'mqtt.auth.session_takeover';
const differingIn = (...keys: string[]) => [{ broker: { node: 2, digests: {}, acl: undefined }, keys }];

/** Node 2 has not yet been restarted after an apply. */
const DURING_RESTARTS: SettingsReport = {
  obstacle: undefined,
  failure: undefined,
  missingSupplies: undefined,
  isStored: true,
  differences: differingIn(TAKEOVER),
  hasDifferedForLong: false,
  offline: [],
  restarts: [[2, [TAKEOVER]]],
  ignored: [],
};

it('advises only the restart if that ends the difference', () => {
  expect(checkSettings(DURING_RESTARTS)).toEqual({
    ok: true,
    detail: `this broker differs from node 2 in ${TAKEOVER}; restart node 2 for ${TAKEOVER}`,
  });
});

it.each<[string, Partial<SettingsReport>, string]>([
  ['another setting differs too', { differences: differingIn(TAKEOVER, 'mqtt.acl.file') }, 'the same copies of files'],
  ['the node is down', { offline: [2] }, 'run `nodes delete 2`'],
  ['no configuration is stored', { isStored: false }, 'run `reload --all`'],
])('advises more than the restart if %s', (_case, change, advice) => {
  expect(checkSettings({ ...DURING_RESTARTS, ...change })).toMatchObject({ detail: expect.stringContaining(advice) });
});
