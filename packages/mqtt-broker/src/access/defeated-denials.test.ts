// biome-ignore-all lint/suspicious/noTemplateCurlyInString: placeholders of access rules are plain text

import { expect, it } from '@jest/globals';
import { systemClock } from '@robustmq/stdx/clock';
import { parseAclRule } from './acl-rule.js';
import { RuleTable } from './acl-rule-table.js';
import { defeatedDenials, storedRuleWarnings } from './acl-rule-warnings.js';

const tableOf = (configured: string[], stored: string[]) =>
  RuleTable.of(configured.map(parseAclRule)).update(new Map([['set', stored.map(parseAclRule)]]));

it.each([
  ['allow all plant/#', 'deny all plant/secret'],
  ['allow all #', 'deny all user=bob #'],
  ['allow all ${claim.tenant}/#', 'deny all acme/#'],
  ['allow subscribe t/${claim.tenant}/+/telemetry', 'deny all t/acme/#'],
  ['allow all dev-${clientid}/#', 'deny subscribe dev-7/#'],
  ['allow all devices/${username}/#', 'deny publish devices/+/config'],
  ['allow all devices/${username}/#', 'deny all user=bob #'],
  ['allow all user=bob ${clientid}/#', 'deny all user=bob pump/#'],
])('%s defeats %s', async (grant, denial) => {
  const table = tableOf([grant], [denial]);
  const found = await defeatedDenials(table, 'set', systemClock);
  expect(found).toEqual([expect.stringContaining(`${JSON.stringify(grant)} in mqtt.acl.rules`)]);
  expect(found[0]).toContain('put the deny rule before that rule in mqtt.acl.rules');
  expect(await storedRuleWarnings(table, 'set', systemClock)).toEqual(found);
});

it.each([
  [['allow all devices/${username}/#'], ['deny all devices/#', 'deny all #', 'deny all plant/#']],
  [['allow all devices/${username}/secret'], ['deny all devices/+/secret']],
  [['allow all ${username}/#'], ['deny publish $SYS/#', 'deny all user=bob acme/#']],
  [['allow all dev-${clientid}/#'], ['deny all plant/#']],
  [['allow all user=backend #', 'allow all user=ann ${clientid}/#'], ['deny all acme/#']],
  [['allow subscribe news/#'], ['deny all news/#']],
  [['allow subscribe ${username}/#'], ['deny publish acme/#']],
  [['deny all acme/#', 'allow all ${username}/#'], ['deny all acme/#']],
  [[], ['deny all acme/#', 'allow all ${username}/#', 'deny all user=bob #']],
  [[], ['allow all #', 'deny all #']],
])('%j does not defeat %j', async (configured, stored) => {
  expect(await defeatedDenials(tableOf(configured, stored), 'set', systemClock)).toEqual([]);
});
