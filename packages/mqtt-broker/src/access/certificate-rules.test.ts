import { expect, it } from '@jest/globals';
import { Acl } from './acl.js';
import { parseAclRule } from './acl-rule.js';
import { OFFLINE_CLIENT } from './authorizer.js';
import { narrowLogin } from './login-permissions.js';

const ALL = '$sparkplug/certificates/#';
const ALLOW = `allow subscribe ${ALL}`;
const DENY = 'deny all spBv1.0/globex/#';
const BOTH = ['acme', 'globex'];

it.each([
  { byDefault: 'allow', rules: [DENY], reads: ['acme'] },
  { byDefault: 'allow', rules: ['deny subscribe +/globex/#'], reads: ['acme'] },
  { byDefault: 'allow', rules: ['deny publish spBv1.0/#'], reads: BOTH },
  { byDefault: 'allow', rules: ['deny all spBv1.0/+/NCMD/#'], reads: BOTH },
  { byDefault: 'allow', rules: ['allow all spBv1.0/acme/#', 'deny all spBv1.0/#'], reads: ['acme'] },
  { byDefault: 'deny', rules: [ALLOW], reads: BOTH },
  { byDefault: 'deny', rules: [ALLOW, DENY], reads: ['acme'] },
  { byDefault: 'deny', rules: [ALLOW, 'deny all #'], reads: BOTH },
  { byDefault: 'deny', rules: [ALLOW, 'deny all +/#'], reads: BOTH },
  { byDefault: 'deny', rules: [ALLOW], login: [DENY], reads: ['acme'] },
  { byDefault: 'deny', rules: [], login: [ALLOW, 'deny all #'], reads: BOTH },
] as { byDefault: 'allow' | 'deny'; rules: string[]; login?: string[]; reads: string[] }[])(
  'a deny rule that names a birth hides its certificate: %j',
  ({ byDefault, rules, login, reads }) => {
    const acl = new Acl(
      ['allow subscribe $refused/#', ...rules].map((rule) => parseAclRule(rule)),
      { default: byDefault },
    );
    const loginPermissions = narrowLogin(login && JSON.stringify({ source: 'jwt', rules: login }), 'subscribe', [ALL]);
    const client = { ...OFFLINE_CLIENT, clientId: 'guest', username: undefined, loginPermissions };
    const isWhole = reads === BOTH;
    expect([acl.maySubscribe(client, ALL, { topicFilter: ALL }), acl.readsPart(client)]).toEqual(['allow', !isWhole]);
    expect(acl.maySubscribe(client, ALL, { topicFilter: `$share/g/${ALL}` })).toBe(isWhole ? 'allow' : 'deny');
    for (const prefix of ['', '$refused/$share/work/', '$refused/erp/'])
      for (const birth of ['NBIRTH/press', 'DBIRTH/press/valve']) {
        if (prefix !== '' && login?.includes('deny all #')) continue; // it denies the dead letters themselves
        const topicOf = (group: string) => `${prefix}$sparkplug/certificates/spBv1.0/${group}/${birth}`;
        expect(BOTH.filter((group) => acl.mayRead(client, topicOf(group)) === 'allow')).toEqual(reads);
      }
  },
);

it('the denial of a certificate names its birth', () => {
  const acl = new Acl([parseAclRule(DENY)], { default: 'allow' });
  const client = { ...OFFLINE_CLIENT, clientId: 'guest', username: undefined };
  expect(acl.whyDenied(client, 'subscribe', '$sparkplug/certificates/spBv1.0/globex/NBIRTH/press')).toBe(
    'an access rule denies the Sparkplug birth spBv1.0/globex/NBIRTH/press, and so its certificate',
  );
});
