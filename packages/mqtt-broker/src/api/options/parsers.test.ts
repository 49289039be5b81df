// biome-ignore-all lint/suspicious/noTemplateCurlyInString: placeholders of rules are plain text

// Any input in a rule, a file or the metadata is either parsed correctly or rejected with a RobustMQ error, in
// linear time.

import { describe, expect, it } from '@jest/globals';
import fc from 'fast-check';
import { plainNamesOf } from '../../access/acl.js';
import { parseAclRule, parseConfiguredRule } from '../../access/acl-rule.js';
import { decodeBan } from '../../access/ban-record-codec.js';
import { parsePasswordFile } from '../../access/password-file.js';
import { saslPrep } from '../../access/sasl-prep.js';
import { parseScramVerifier } from '../../access/scram-verifier.js';
import { decodeUser } from '../../access/user-record.js';
import { AutoSubscribe } from '../../connection/auto-subscribe.js';
import { TopicRewrite } from '../../connection/topic-rewrite.js';
import { MqttError } from '../../protocol/errors.js';
import { covers } from '../../protocol/topic-filter.js';
import { resolveStorageRules } from '../../storage/log/storage-rules.js';
import { resolveStreamPolicies } from '../../storage/log/stream-config-parser.js';

const RUNS = { seed: 1, numRuns: 2000 };

/** Rule keywords mixed with other tokens. */
const word = fc.oneof(
  fc.constantFrom(
    'allow',
    'deny',
    'all',
    'publish',
    'subscribe',
    'both',
    'user=ann',
    'client=c',
    '->',
    'keep=7d',
    'qos=1',
    'nl',
  ),
  fc.constantFrom(
    'store=memory',
    'bytes=1GiB',
    'default',
    'redis',
    'a/#',
    'a/+/b',
    '+',
    '${clientid}',
    '${1}',
    '${',
    '}',
    '#',
    '$share/g/a',
  ),
  fc.string({ unit: 'binary', maxLength: 8 }),
);
const line = fc
  .array(word, { maxLength: 7 })
  .chain((words) => fc.constantFrom(' ', '  ', '/', '\t', '').map((gap) => words.join(gap)));

/** Single-line parsers, which must throw only RobustMQ errors. */
const READERS: Readonly<Record<string, (line: string) => unknown>> = {
  'an access rule': parseAclRule,
  'a rewrite rule': (text) => TopicRewrite.of([text])?.topicName('a/b/c', { clientId: 'c', username: 'ann' }),
  'a stream': (text) => resolveStreamPolicies([text]),
  'a storage rule': (text) => resolveStorageRules([text]),
  'an automatic subscription': (text) => AutoSubscribe.of([text]),
  'a password file': (text) => parsePasswordFile('users', text),
};

describe.each(Object.entries(READERS))('The text of %s', (_name, read) => {
  it('is parsed, or rejected with a RobustMQ error', () => {
    fc.assert(
      fc.property(line, (text) => {
        try {
          read(text);
        } catch (error) {
          expect(error).toBeInstanceOf(MqttError);
        }
      }),
      RUNS,
    );
  });

  // A quadratic parser would take half a minute for each of these inputs.
  it.each([
    ['placeholders that do not end', `allow all ${'${'.repeat(100_000)}`],
    ['blanks', `both a${' '.repeat(200_000)}b`],
    ['blanks between words', `s${' keep=1d'.repeat(20_000)} `],
    ['levels', `allow all ${'a/'.repeat(100_000)}`],
    ['lines', 'a:b\n'.repeat(50_000)],
  ])('is parsed in linear time: %s', (_what, text) => {
    try {
      read(text);
    } catch (error) {
      expect(error).toBeInstanceOf(MqttError);
    }
  });
});

describe('Text', () => {
  const level = fc.stringMatching(/^[a-z 0-9]{1,5}$/);
  const filter = fc
    .array(fc.oneof(level, fc.constant('+')), { minLength: 1, maxLength: 4 })
    .map((levels) => levels.join('/'));

  it('in the filter of a stream, a storage rule or an access rule is preserved, including spaces', () => {
    fc.assert(
      fc.property(filter, (given) => {
        const text = given.trim();
        fc.pre(text !== '' && !/^(keep|bytes|store|user|client)=/.test(text));
        expect(resolveStreamPolicies([`s keep=1d ${text}`])[0]).toMatchObject({
          topicFilter: text,
          retentionMs: 86_400_000,
        });
        expect(resolveStorageRules([`redis ${text}`])[0]?.topicFilter).toBe(text);
        expect(parseConfiguredRule(`allow all ${text}`).topicFilter).toBe(text);
      }),
      RUNS,
    );
  });

  it('substituted for a client in an access rule matches only its own level', () => {
    fc.assert(
      fc.property(fc.string(), fc.option(fc.string(), { nil: undefined }), (clientId, username) => {
        const names = plainNamesOf({ clientId, username });
        for (const rule of ['allow all a/${clientid}/b', 'allow all a/x-${username}/b']) {
          const { filter } = parseAclRule(rule);
          const allowed = typeof filter === 'string' ? filter : filter.for(names);
          if (allowed !== undefined) expect(covers('a/+/b', allowed) && allowed.split('/')[1] !== '+').toBe(true);
        }
        const { filter: denied } = parseAclRule('deny all a/${clientid}/b');
        expect(typeof denied === 'string' ? denied : denied.for(names)).toBeDefined();
      }),
      RUNS,
    );
  });
});

it('Arbitrary user records, ban records, verifiers and passwords are parsed or reported as invalid', () => {
  fc.assert(
    fc.property(fc.oneof(fc.string({ unit: 'binary' }), fc.json()), (text) => {
      const bytes = Buffer.from(text);
      const { scram } = decodeUser(bytes);
      if (typeof scram === 'object') expect(scram.storedKey).toHaveLength(32);
      expect(parseScramVerifier(text)?.iterations ?? 4096).toBeGreaterThanOrEqual(4096);
      expect(decodeBan('client/c', bytes)).toMatchObject({ kind: 'client', value: 'c' });
      expect(decodeBan(text, bytes)?.value ?? 'none').not.toBe('');
      const prepared = saslPrep(text);
      if (prepared !== undefined) expect(saslPrep(prepared)).toBe(prepared);
    }),
    RUNS,
  );
});
