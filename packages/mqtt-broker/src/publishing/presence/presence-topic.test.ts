import { expect, it } from '@jest/globals';
import { Acl } from '../../access/acl.js';
import { parseAclRule } from '../../access/acl-rule.js';
import { OFFLINE_CLIENT } from '../../access/authorizer.js';
import { presenceTopic } from './presence-event.js';

it.each(['hall/7', '+', '$a', 'x'.repeat(300)])('a placeholder grants only the entry of its own client (%#)', (id) => {
  const acl = new Acl([parseAclRule(`allow subscribe $presence/\${clientid}`)], {});
  const ids = [id, presenceTopic(id).slice('$presence/'.length), 'hall%2F7'];
  const readable = ids.map((clientId) =>
    ids.filter(
      (other) => acl.mayRead({ ...OFFLINE_CLIENT, clientId, username: undefined }, presenceTopic(other)) === 'allow',
    ),
  );
  expect(readable).toEqual([[], [], ['hall%2F7']]);
  expect(new Set(ids.map(presenceTopic)).size).toBe(ids.length);
});
