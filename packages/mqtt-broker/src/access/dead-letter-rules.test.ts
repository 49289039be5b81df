import { expect, it } from '@jest/globals';
import { Acl } from './acl.js';
import { parseAclRule } from './acl-rule.js';
import { OFFLINE_CLIENT } from './authorizer.js';
import { narrowLogin } from './login-permissions.js';

const ALLOW = 'allow subscribe $refused/#';

it.each([
  { byDefault: 'allow', rules: [], reads: ['open', 'secret'] },
  { byDefault: 'allow', rules: ['deny all #'], reads: [] },
  { byDefault: 'allow', rules: ['deny all +/#'], reads: [] },
  { byDefault: 'allow', rules: ['deny all plant/secret'], reads: ['open'] },
  { byDefault: 'allow', rules: ['deny all +/secret'], reads: ['open'] },
  { byDefault: 'allow', rules: ['allow all plant/open', 'deny all plant/#'], reads: ['open'] },
  { byDefault: 'deny', rules: [ALLOW], reads: ['open', 'secret'] },
  { byDefault: 'deny', rules: [ALLOW, 'deny all #'], reads: ['open', 'secret'] },
  { byDefault: 'deny', rules: [ALLOW], login: ['deny all #'], reads: [] },
  { byDefault: 'deny', rules: [ALLOW, 'deny all #'], login: ['deny all plant/secret'], reads: ['open'] },
] as { byDefault: 'allow' | 'deny'; rules: string[]; login?: string[]; reads: string[] }[])(
  'the rules apply to the dead letters of a bridge: %j',
  ({ byDefault, rules, login, reads }) => {
    const acl = new Acl(
      rules.map((rule) => parseAclRule(rule)),
      { default: byDefault },
    );
    for (const topicFilter of ['$refused/#', '$refused/erp/#']) {
      const text = login && JSON.stringify({ source: 'jwt', rules: login });
      const loginPermissions = narrowLogin(text, 'subscribe', [topicFilter]);
      const client = { ...OFFLINE_CLIENT, clientId: 'guest', username: undefined, loginPermissions };
      const isGranted = acl.maySubscribe(client, topicFilter, { topicFilter }) === 'allow';
      expect([isGranted, acl.readsPart(client)]).toEqual([reads.length > 0, reads.length > 0]);
      for (const prefix of ['$refused/erp/plant/', '$refused/erp/$refused/cloud/plant/'])
        expect(['open', 'secret'].filter((name) => acl.mayRead(client, prefix + name) === 'allow')).toEqual(reads);
    }
  },
);
