// Current clients read from the listener. They keep their defaults, except that a new group starts at the earliest offset.

import { afterEach, expect, it } from '@jest/globals';
import { cleanUp } from '@robustmq/e2e/clients';
import { describeWith } from '../src/install.js';
import { java, Program } from '../src/program.js';
import { configure } from '../src/robustmq.js';

/** Several partitions and a denied device leave gaps between the offsets. */
const CONFIG = `
streams.sensors.filter = "sensors/#"
mqtt.acl.rules = ["deny subscribe sensors/9", "allow all #"]
kafka = { bind = "127.0.0.1:0", topics.sensors.partitions = 4 }`;

/** The sort is stable, so it keeps the order of each key. */
const byKey = (lines: readonly string[]) =>
  lines.map((line) => line.split('\t')).sort(([one = ''], [other = '']) => one.localeCompare(other));

/** Each of two runs must read exactly its own backlog and live messages. Resolves with the listener's address. */
async function expectToReadAndResume(startConsumer: (address: string) => Program): Promise<string> {
  const { address, publish } = await configure(CONFIG).start();
  for (const run of ['first', 'second']) {
    let consumer: Program | undefined;
    for (const phase of ['backlog', 'live']) {
      const messages = Array.from({ length: 50 }, (_, n) => [`sensors/${n % 10}`, `${run} ${phase} ${n}`] as const);
      await Promise.all(messages.map(([topic, payload]) => publish(topic, payload)));
      consumer ??= startConsumer(address);
      const allowed = messages.filter(([topic]) => topic !== 'sensors/9').map((message) => message.join('\t'));
      const lines = [];
      for (const _ of allowed) lines.push(await consumer.readLine());
      expect(byKey(lines)).toEqual(byKey(allowed));
    }
    expect(await consumer?.stop()).toEqual([]);
  }
  return address;
}

afterEach(cleanUp);

describeWith('go')('Go', () => {
  it.each(['franz-go', 'kafka-go', 'sarama'])('%s reads and resumes', async (name) => {
    await expectToReadAndResume((address) => new Program('go', './consumer', [name, address]));
  });
});

describeWith('python')('Python', () => {
  it.each(['confluent-kafka', 'aiokafka'])('%s reads and resumes', async (name) => {
    await expectToReadAndResume((address) => new Program('python', 'python3', ['consumer.py', name, address]));
  });
});

describeWith('java')('Java', () => {
  const tool = (name: string, address: string, args: string) =>
    java('Launcher', `org.apache.kafka.tools.${name}`, '--bootstrap-server', address, ...args.split(' '));

  it('the console consumer reads and resumes, and the group tool manages its group', async () => {
    const args = '--topic sensors --group lake --from-beginning --formatter-property print.key=true';
    const address = await expectToReadAndResume((server) => tool('consumer.ConsoleConsumer', server, args));
    const groups = async (command: string) =>
      (await tool('consumer.group.ConsumerGroupCommand', address, command).output()).join('\n');
    expect(await groups('--list')).toBe('lake');
    await groups('--group lake --reset-offsets --topic sensors --to-offset 200 --execute');
    expect((await groups('--group lake --describe')).match(/lake +sensors +\d +200 +200 +0 /g)).toHaveLength(4);
    expect((await groups('--group lake --delete-offsets --topic sensors:0')).match(/Successful/g)).toHaveLength(1);
    expect(await groups('--group lake --delete')).toContain('was successful');
    expect(await groups('--list')).toBe('');
  });
});
