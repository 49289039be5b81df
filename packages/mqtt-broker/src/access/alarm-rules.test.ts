import { expect, it } from '@jest/globals';
import { Acl } from './acl.js';
import { parseAclRule } from './acl-rule.js';
import { OFFLINE_CLIENT } from './authorizer.js';
import { narrowLogin } from './login-permissions.js';

const ALLOW = ['allow subscribe $silent/#', 'allow subscribe $refused/#'];
const TOPICS = ['hall/door', 'cellar/door', '$aws/door'];

it.each([
  { rules: [], hidden: [] },
  { rules: [...ALLOW, 'deny all #'], hidden: [] },
  { rules: ['deny publish cellar/#'], hidden: [] },
  { rules: ['deny all cellar/#'], hidden: ['cellar/door'] },
  { rules: [...ALLOW, 'deny all cellar/#'], hidden: ['cellar/door'] },
  { rules: ['allow all cellar/door', 'deny all cellar/#'], hidden: [] },
  { rules: ['deny all $aws/#'], hidden: ['$aws/door'] },
  { rules: [], login: ['deny all cellar/#', 'deny all $aws/#'], hidden: ['cellar/door', '$aws/door'] },
] as { rules: string[]; login?: string[]; hidden: string[] }[])(
  'a deny rule for a topic hides its alarm: %j',
  ({ rules, login, hidden }) => {
    const acl = new Acl(
      rules.map((rule) => parseAclRule(rule)),
      { default: 'allow' },
    );
    for (const prefix of ['$silent/', '$refused/erp/$silent/']) {
      const topicFilter = `${prefix}#`;
      const text = login && JSON.stringify({ source: 'jwt', rules: login });
      const loginPermissions = narrowLogin(text, 'subscribe', [topicFilter]);
      const client = { ...OFFLINE_CLIENT, clientId: 'guest', username: undefined, loginPermissions };
      expect(acl.maySubscribe(client, topicFilter, { topicFilter })).toBe('allow');
      expect(TOPICS.filter((topic) => acl.mayRead(client, prefix + topic) === 'deny')).toEqual(hidden);
      if (hidden.length > 0) expect(acl.readsPart(client)).toBe(true);
    }
  },
);
