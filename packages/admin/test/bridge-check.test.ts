// biome-ignore-all lint/suspicious/noTemplateCurlyInString: these are the placeholders of expressions
// `bridges check --from`, and the way of a bridge's payload settings through the configuration.

import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { printConfig } from '@robustmq/node-runtime';
import { eventually } from '@robustmq/stdx/internal/waits';
import { runCommand } from './command-runner.js';
import { ConfiguredServer } from './configured-server.js';

let requests = 0;
const target = createServer((request, response) => {
  requests++;
  request.resume().on('end', () => response.end());
});
beforeAll(() => once(target.listen(0, '127.0.0.1'), 'listening'));
afterAll(() => target.close().closeAllConnections());

const STREAMS = 'streams.presses.filter = "uns/+/press"\n';
const bridge = (settings: string, out = '"uns/+/press"') =>
  `[bridges.alarms]\nurl = "http://127.0.0.1:${(target.address() as AddressInfo).port}"\nout = [${out}]\n${settings}\n`;
const HOT = "when = '${json.celsius} > 80'";

async function publish(server: ConfiguredServer, topicName: string, ...payloads: (string | Buffer)[]): Promise<void> {
  const client = server.open();
  await client.connect({ clientId: 'device' });
  for (const payload of payloads) {
    client.publish({ topicName, payload, qos: 1, properties: { userProperties: [['unit', 'C']] } });
    await client.receive('puback');
  }
  client.disconnect();
  await client.closed;
}

const celsius = (...values: unknown[]) => values.map((value) => JSON.stringify({ celsius: value }));

async function check(server: ConfiguredServer, flags = '--from earliest') {
  const { outcome, text } = await server.run(`bridges check alarms ${flags} --json`);
  expect({ outcome, text }).toMatchObject({ outcome: 0 });
  const report = JSON.parse(text.replace(/^warning: .*/gm, ''));
  return { ...report, counts: [report.sent.count, report.skipped.count, report.refused.count] };
}

it('counts what the bridge then does, before it runs and before an edit is reloaded', async () => {
  await using server = await ConfiguredServer.start(STREAMS);
  const traffic = async () => {
    await publish(server, 'uns/a/press', ...celsius(20, 85, 86, 20, 87, '90'), '{"temp":1}');
    await publish(server, 'uns/lab/press', ...celsius(99));
    await publish(server, 'uns/test/press', ...celsius(98));
  };
  await traffic();
  const when = `when = '\${json.celsius} > 80 && \${1} != "lab" && \${property.unit} == "C"'`;
  const edit = (settings: string) => server.write(STREAMS + bridge(settings, '"-uns/test/#", "uns/+/press"'));
  edit(`${when}\nchanged = '\${json.celsius} > 80'`);
  const before = requests;
  const report = await check(server);
  expect(report).toMatchObject({
    counts: [2, 4, 2],
    sent: { examples: celsius(85, 87).map((data) => ({ topic: 'uns/a/press', payload: { data } })) },
    refused: { examples: [{ reason: expect.stringContaining('is text') }, { reason: '${json.celsius} is missing' }] },
    warnings: [],
  });
  expect([requests, server.node.config.bridges]).toEqual([before, {}]);

  expect(await server.run('reload')).toMatchObject({ outcome: 0 });
  await traffic();
  await eventually(async () =>
    expect((await server.run('bridges list')).text).toContain('2 sent  4 skipped  2 refused'),
  );
  edit(HOT);
  expect((await check(server, '--from offset-9')).counts).toEqual([4, 2, 2]);
});

it('escapes and shortens examples, shows a rare reason, and judges no truncated payload', async () => {
  await using server = await ConfiguredServer.start(STREAMS);
  const padded = (length: number) => JSON.stringify({ celsius: 90, pad: 'x'.repeat(length) });
  await publish(server, 'uns/a/press', 'a\n9 would be sent\x1b[2J', 'b', 'c', 'd', '{}', padded(5000), padded(300_000));
  server.write(STREAMS + bridge(HOT));
  const lines = (await server.run('bridges check alarms --from 1h')).text.split('\n');
  const invalid = '    the payload is not valid JSON';
  const shortened = `uns/a/press ${padded(5000).slice(0, 120)}…`;
  expect(lines.map((line) => line.replace(/^ {2}\d\S+Z {2}/, ''))).toEqual([
    'alarms, from 1h in the stream presses:',
    ...['1 would be sent', shortened, '0 would be skipped', '5 would be refused'],
    ...['uns/a/press a\\n9 would be sent\\u001b[2J', invalid, 'uns/a/press b', invalid, 'uns/a/press c', invalid],
    ...['uns/a/press {}', '    ${json.celsius} is missing'],
    ...['1 not checked, because this command reads at most 256 KiB of a payload', shortened],
  ]);
});

it('reads every stream of the routes, and names the topics in none and an empty range', async () => {
  const streams = `${STREAMS}streams.ovens.filter = "ovens/#"\n`;
  await using server = await ConfiguredServer.start(streams);
  await publish(server, 'uns/a/press', ...celsius(81));
  await publish(server, 'ovens/1', ...celsius(2, 3));
  await publish(server, 'ovens/2', ...celsius(4));
  server.write(streams + bridge(HOT, '"uns/#", "ovens/1", "doors/#"'));
  expect(await check(server)).toMatchObject({
    counts: [1, 2, 0],
    warnings: [/^no stream stores uns\/#, apart from uns\/\+\/press:/, /^no stream stores doors\/#:/].map((pattern) =>
      expect.stringMatching(pattern),
    ),
  });
  expect((await check(server, '--from latest')).warnings[2]).toContain("no message of the bridge's topics is stored");
  const refusal = (text: string) => ({ outcome: 'USAGE', text: expect.stringContaining(text) });
  expect(await server.run('bridges check alarms --from offset-1')).toEqual(refusal('give --from a time'));
  server.write(streams + bridge(HOT, '"doors/#"'));
  expect(await server.run('bridges check alarms --from 1h')).toEqual(refusal('no stream of the running server'));
});

/** Sparkplug B with one Int32 metric, whose alias is 1. A birth names it. */
function sparkplug(value: number, name?: string): Buffer {
  const named = name === undefined ? [] : [0x0a, name.length, ...Buffer.from(name), 0x20, 3];
  const metric = [...named, 0x10, 1, 0x50, value];
  return Buffer.of(0x08, value, 0x12, metric.length, ...metric); // the value is also the timestamp
}

it('decodes with the birth of each message, also one before the range or before the streams', async () => {
  await using server = await ConfiguredServer.start('');
  await publish(server, 'spBv1.0/g/NBIRTH/old', sparkplug(1, 'level'));
  const streams = 'streams.data.filter = "spBv1.0/#"\nstreams.births.filter = "$sparkplug/certificates/#"\n';
  server.write(streams);
  expect(await server.run('reload')).toMatchObject({ outcome: 0 });
  await publish(server, 'spBv1.0/g/NBIRTH/n', sparkplug(2, 'heat'));
  await publish(server, 'spBv1.0/g/NDATA/n', sparkplug(3));
  await publish(server, 'spBv1.0/g/NBIRTH/n', sparkplug(4, 'speed'));
  await publish(server, 'spBv1.0/g/NDATA/n', sparkplug(5));
  await publish(server, 'spBv1.0/g/NDATA/old', sparkplug(6));
  await publish(server, 'spBv1.0/g/NDATA/unborn', sparkplug(7));
  server.write(streams + bridge(`decode = "sparkplug"\nwhen = '\${json.event} == "NDATA"'`, '"spBv1.0/#"'));
  const { counts, sent } = await check(server, '--from offset-1');
  expect(counts).toEqual([3, 1, 1]);
  expect(sent.examples.map(({ metrics }: { metrics: [string] }) => JSON.parse(metrics[0]))).toMatchObject([
    { name: 'heat', value: 3 },
    { name: 'speed', value: 5 },
    { name: 'level', value: 6 },
  ]);
});

it('tries a file for a stored configuration, also over HTTP with a token that may read payloads', async () => {
  await using server = await ConfiguredServer.start('');
  expect(await server.apply(STREAMS + bridge("when = '${json.celsius} > 0'"))).toMatchObject({ outcome: 0 });
  await publish(server, 'uns/a/press', ...celsius(20, 85, 86));
  expect((await check(server)).counts).toEqual([3, 0, 0]);
  const file = join(server.directory, 'edited.toml');
  writeFileSync(file, STREAMS + bridge(HOT).replace(/^url.*/m, '')); // the URL may be a secret of the nodes
  expect((await check(server, `--from earliest --file ${file}`)).counts).toEqual([2, 1, 0]);
  server.write(STREAMS + bridge("when = '${json.celsius} > 85'"));
  expect(await check(server)).toMatchObject({ counts: [1, 2, 0], warnings: [expect.stringContaining('overrides')] });

  const remotely = async (role: string, ...flags: string[]) => {
    const [token = ''] = /rmq_\w+/.exec((await server.run(`tokens add ${role} --role ${role}`)).text) ?? [];
    const url = `http://${server.node.addresses.get('http')}`;
    return runCommand(['bridges', 'check', 'alarms', '--from', '1h', '--url', url, '--token', token, ...flags]);
  };
  await expect(remotely('view', '--file', file)).rejects.toMatchObject({ code: 'ACCESS_DENIED' });
  expect((await remotely('read', '--file', file)).lines).toContain('2 would be sent');
  expect((await remotely('operate', '--file', join(server.directory, 'node.toml'))).lines).toContain('1 would be sent');
  await expect(remotely('admin')).rejects.toThrow('--file FILE');
});

it.each([
  ["when = '${json.a} >> 1'", 'when is invalid at character 11'],
  ["changed = '${HOME}'", 'changed is invalid at character 1'],
  [`schema = { "uns/#" = '{"pattern":"a"}' }`, 'pattern'],
  ['decode = "sparkplug"', 'decode needs births and data in order'],
  ['decode = "protobuf"', 'bridges.alarms.decode must be'],
])('every command refuses %s, and nothing is applied', async (mistake, why) => {
  await using server = await ConfiguredServer.start(STREAMS + bridge(HOT));
  const { config } = server.node;
  const refusal = { outcome: 'CONFIG_INVALID', text: expect.stringContaining(why) };
  const edited = `${STREAMS}streams.more.filter = "more/#"\n${bridge(mistake)}`;
  expect(await server.apply(edited)).toEqual(refusal);
  const file = join(server.directory, 'cluster.toml');
  expect(await server.run(`bridges check alarms --from 1h --file ${file}`)).toEqual(refusal);
  server.write(edited);
  const checked = await server.run('config check');
  expect([checked, await server.run('reload')]).toEqual([refusal, refusal]);
  expect(await server.run('bridges check alarms --from 1h')).toEqual(checked);
  expect(server.node.config).toBe(config);
});

it('the settings survive a print, an export, an apply and a rollback', async () => {
  const schema = {
    'spBv1.0/+/#': '{\n  "description": "# ${HOME} \\\\", "required": ["password"]\n}\n',
    'a.b': 'true',
  };
  const tables = Object.entries(schema).map(([filter, text]) => `"${filter}" = '''\n${text}'''`);
  const file = bridge(`${HOT}\nchanged = '\${json.state}'\n[bridges.alarms.schema]\n${tables.join('\n')}`, '"#"');
  await using server = await ConfiguredServer.start(file);
  const expectSettings = () =>
    expect(server.node.config.bridges['alarms']).toMatchObject({
      when: '${json.celsius} > 80',
      changed: '${json.state}',
      schema,
    });
  expectSettings();
  const exported = (await server.run('config export')).text;
  server.write(/^\[bridges\.alarms\].*?(?=^\[|$(?!\n))/ms.exec(printConfig(server.node.loaded, 'comments'))?.[0] ?? '');
  expect(await server.run('reload')).toMatchObject({ outcome: 0 });
  expectSettings();
  expect(await server.apply(exported)).toEqual({ outcome: 0, text: expect.stringMatching(/^No setting changes/) });
  expectSettings();
  const { text } = await server.apply(file.replace('"a.b"', '"a.c"'));
  expect(text).toMatch(/~ bridges\.alarms\.schema.*"a\.b".*->.*"a\.c"/);
  expect(text).not.toContain('warning');
  expect(await server.run('config rollback --yes')).toMatchObject({ outcome: 0 });
  expectSettings();
});
