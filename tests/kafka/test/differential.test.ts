// Runs the same operations against Apache Kafka and against the listener.

import { readFileSync } from 'node:fs';
import { afterAll, expect, it } from '@jest/globals';
import { cleanUp } from '@robustmq/e2e/clients';
import { at } from '@robustmq/stdx/at';
import { startKafka } from '../src/apache-kafka.js';
import { describeWith } from '../src/install.js';
import { sendInvalidRequests } from '../src/invalid-requests.js';
import { java } from '../src/program.js';
import { configure } from '../src/robustmq.js';

const UNSUPPORTED = 'UnsupportedVersionException';

/** The listener's result of each operation that differs, and the words with which docs/reference/kafka.md states that. */
const DIFFERENCES: Readonly<Record<string, readonly [result: string, guide: string]>> = {
  'sum of end offsets': ['3', 'All partitions have the offsets of the whole stream'],
  'subscribe with the consumer protocol': [UNSUPPORTED, '`group.protocol=consumer`'],
  'commit a leader epoch': ['[3, note, -1]', 'no leader epochs'],
  'group operations': ['false', 'omits its authorized operations'],
  'group without a member is simple': ['false', 'never a simple consumer group'],
  'broker has settings': ['false', 'A broker has no settings'],
  'log directory has partitions': ['false', 'log directory lists no partitions'],
  'list internal topics': ['false', '`__consumer_offsets`'],
  'describe ACLs': [UNSUPPORTED, 'ACLs, quotas and reassignments'],
  'describe quotas': [UNSUPPORTED, 'ACLs, quotas and reassignments'],
  'list reassignments': [UNSUPPORTED, 'ACLs, quotas and reassignments'],
  'create topic': [UNSUPPORTED, 'Creating, changing or deleting topics and records'],
  'add partitions': [UNSUPPORTED, 'Creating, changing or deleting topics and records'],
  'delete topic': [UNSUPPORTED, 'Creating, changing or deleting topics and records'],
  'delete records': [UNSUPPORTED, 'Creating, changing or deleting topics and records'],
  produce: ['PolicyViolationException', '`POLICY_VIOLATION`'],
  'JoinGroup: Connect worker': ['INCONSISTENT_GROUP_PROTOCOL', 'distributed Kafka Connect'],
  'OffsetCommit: missing group': ['UNKNOWN_MEMBER_ID', '`UNKNOWN_MEMBER_ID` instead of `ILLEGAL_GENERATION`'],
  'OffsetCommit: empty group id': ['INVALID_GROUP_ID', '`INVALID_GROUP_ID`'],
};

const CONFIG = `
${['sensors', 'idle', 'spread', 'secret'].map((name) => `streams.${name}.filter = "${name}/#"`).join('\n')}
mqtt.acl.rules = ["deny subscribe secret/#", "allow all #"]
kafka = { bind = "127.0.0.1:0", topics.idle.partitions = 3, topics.spread.partitions = 3 }`;

async function resultsOf(address: string): Promise<Record<string, string>> {
  const lines = await java('Launcher', 'Operations', address).output();
  return { ...Object.fromEntries(lines.map((line) => line.split('\t'))), ...(await sendInvalidRequests(address)) };
}

afterAll(cleanUp);

describeWith('java')('the listener', () => {
  it('returns the results and errors of Kafka, except for the known differences', async () => {
    const [kafka, { address, publish }] = await Promise.all([startKafka(1), configure(CONFIG).start()]);
    for (const topic of ['sensors 1', 'idle 3', 'spread 3', 'secret 1']) await kafka.run(`create ${topic}`);
    await kafka.run('allow secret owner');
    for (const [topic, values] of Object.entries({ sensors: ['a', 'b', '', 'd', 'e'], spread: ['a'] }))
      for (const value of values) {
        await kafka.run(`write ${topic} ${topic}/7 ${value}`);
        await publish(`${topic}/7`, value);
      }

    const [expected, actual] = await Promise.all([resultsOf(at(kafka.nodes, 0).plaintext), resultsOf(address)]);
    expect(expected['read']).toContain('[4, sensors/7, e, CreateTime], unit=celsius');
    const known = Object.entries(DIFFERENCES).map(([name, [result]]) => [name, result] as const);
    expect(actual).toEqual({ ...expected, ...Object.fromEntries(known) });
    expect(known.filter(([name, result]) => expected[name] === result)).toEqual([]);
  });
});

it('the reference states each difference', () => {
  const guide = readFileSync(new URL('../../../docs/reference/kafka.md', import.meta.url), 'utf8').replace(/\s+/g, ' ');
  expect(Object.values(DIFFERENCES).filter(([, words]) => !guide.includes(words))).toEqual([]);
});
