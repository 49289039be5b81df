// What a server tells its operator must be what happened, and its advice must work.

import { expect, it, jest } from '@jest/globals';
import { until } from '@robustmq/stdx/internal/waits';
import { runCommand } from './command-runner.js';
import { ConfiguredServer } from './configured-server.js';

it('"why" suggests a stored rule only if that rule would decide', async () => {
  await using server = await ConfiguredServer.start({ 'mqtt.acl.rules': ['deny all configured'] });
  const addRule = (name: string, rule: string) =>
    runCommand(['acls', 'add', name, rule, '--yes', '--data-path', server.node.config.data_path]);
  await addRule('00-first', 'deny all early');
  await addRule('50-last', 'deny all late');
  const why = async (topic: string, action = 'publish') => (await server.run(`why laptop ${action} ${topic}`)).text;
  for (const topic of ['configured', 'early', '$SYS/x']) {
    const text = await why(topic);
    expect(text).toContain('laptop may not publish');
    expect(text).not.toContain('acls add');
  }
  for (const [topic, action] of [
    ['late', 'publish'],
    ['unlisted', 'publish'],
    ['$delayed/5/later', 'publish'],
    ['$share/group/shared', 'subscribe'],
    ['$queue/jobs', 'subscribe'],
    ['$exclusive/alone', 'subscribe'],
  ] as const) {
    const [, name = '', rule = ''] = /acls add (\S+) '(.+)'/.exec(await why(topic, action)) ?? [];
    await addRule(name, rule);
    expect(await why(topic, action)).toContain(`laptop may ${action}`);
  }
});

it('the log blames no dashboard for the command "reload", and names the dead-letter stream of a new queue', async () => {
  await using server = await ConfiguredServer.start();
  const info = jest.spyOn(server.node.log, 'info');
  const logged = (part: string) => info.mock.calls.map((call) => String(call.at(-1))).find((one) => one.includes(part));
  server.write({ 'queues.jobs.filter': 'jobs/#' });
  await server.run('reload');
  expect(logged('configuration reloaded')).toMatch(/^an operator: /);
  await until(() => logged('a stream change is complete') !== undefined);
  expect(logged('a stream change is complete')).toMatch(/: add the dead-letter stream "refused"$/);
});
