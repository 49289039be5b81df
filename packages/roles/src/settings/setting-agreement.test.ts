import { expect, it, jest } from '@jest/globals';
import { loadConfig } from '@robustmq/node-runtime';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import type { NodeState } from '../node-state/node-state.js';
import type { NodeRow } from '../node-table/node-rows.js';
import { describeSettings } from './compare-settings.js';
import { OtherBrokers } from './other-brokers.js';
import { SettingAgreement } from './setting-agreement.js';

const DAY_MS = 86_400_000;
const configOf = (...set: string[]) => loadConfig({ set }).config;
const peer = (set: string[], more: object = {}, state = 'active') =>
  ({
    id: 2,
    state,
    settings: { source: 'own', supplies: [], ...describeSettings(configOf(...set)), ...more },
  }) as unknown as NodeRow;

function broker(
  set: string[],
  rows: NodeRow[],
  { revision = undefined as number | undefined, states = new Map() } = {},
) {
  const [clock, others] = [new ManualClock(), new OtherBrokers(1)];
  others.update(rows, states);
  const agreement = new SettingAgreement(
    { config: configOf(...set), source: 'own', revision },
    { others, clock, log: nullLogger },
  );
  return { agreement, others, clock, keys: () => agreement.differences.flatMap(({ keys }) => keys) };
}

it('keeps messages for as long as any broker would, also one that is stopped, until they agree', async () => {
  const short = ['journal.retention=1h', 'journal.retention_total_size=1GiB', 'mqtt.limits.session_expiry_max=1h'];
  const { agreement, others } = broker(short, [peer(['journal.retention=30d'], {}, 'stopped')]);
  expect(agreement.initial.retention).toMatchObject({
    messageRetentionMs: 30 * DAY_MS,
    messageRetentionTotalBytes: 0,
    sessionExpirySecondsMax: 7 * 86_400,
  });
  const setRetention = jest.fn(async (_retention: object) => {});
  agreement.attach({ files: [], setAccessDifferences: () => {}, setRetention });
  others.update([peer(short)]);
  await agreement.update({ config: agreement.config, source: 'own' });
  expect(setRetention.mock.calls).toMatchObject([
    [{ messageRetentionMs: 3_600_000, messageRetentionTotalBytes: 2 ** 30 }],
  ]);
});

it.each([
  ['mqtt.auth.session_takeover=same-user', []],
  ['mqtt.auth.anonymous=everywhere', ['logins']],
  ['mqtt.acl.subscriptions=whole', ['parts']],
])('tells how a peer with %s may apply the same rules', (setting, ruleInputs) => {
  expect(broker([], [peer([setting])]).agreement.initial.accessDifferences).toMatchObject({
    hasOthers: true,
    ruleInputs,
  });
});

it.each([
  ['mqtt.auth.anonymous', 'loopback'],
  ['mqtt.auth.session_takeover', 'any'],
])('reports a difference in %s = %s, except beside 0.15.0, which does not record it', (key, value) => {
  const unsafe = [`${key}=${value}`];
  expect([broker([], [peer(unsafe)]).keys(), broker(unsafe, [peer([])]).keys()]).toEqual([[key], [key]]);
  expect(broker(unsafe, [peer(unsafe)]).keys()).toEqual([]);
  expect(broker(unsafe, [peer(unsafe, { earlierDefaults: undefined })]).keys()).toEqual([]);
});

it('with stored settings, counts neither a stopped broker nor one with an older revision', () => {
  const rules = ['mqtt.acl.rules=allow all #'];
  const keysBeside = (row: NodeRow) => broker([], [row], { revision: 5 }).keys();
  expect(keysBeside(peer(rules, { revision: 6 }))).toEqual(['mqtt.acl.rules']);
  expect([peer(rules, { revision: 4 }), peer(rules, { revision: 5 }, 'stopped')].flatMap(keysBeside)).toEqual([]);
});

it('assumes that a broker of 0.7.0 keeps everything in which it differs, also while it restarts', () => {
  const { digests } = broker(['mqtt.acl.rules=allow all a', 'journal.retention=1d'], []).agreement;
  const row = { id: 2, state: 'active', joined: {} } as NodeRow;
  const { agreement, others, keys } = broker([], [row], {
    states: new Map([[2, { settingDigests: digests } as NodeState]]),
  });
  expect(agreement.initial).toMatchObject({
    accessDifferences: { hasOthers: true },
    retention: { messageRetentionMs: 0 },
  });
  others.update([{ ...row, state: 'stopped' }]);
  agreement.review();
  expect([keys().sort(), [...others.supplies]]).toEqual([
    ['journal.retention', 'mqtt.acl.rules'],
    [[2, ['access rules']]],
  ]);
});

it('names bridges and plug-ins at once, and reports them as lasting after five minutes', async () => {
  const set = ['bridges.a.url=http://host', 'bridges.a.out=a', 'mqtt.plugins=a.js', 'mqtt.limits.max_connections=5'];
  const { agreement, others, clock, keys } = broker([], [peer(set)]);
  expect([keys(), agreement.hasDifferedForLong]).toEqual([['mqtt.plugins', 'bridges.a.url', 'bridges.a.out'], false]);
  await clock.advance(300_000);
  expect(agreement.hasDifferedForLong).toBe(true);
  others.update([peer([])]);
  agreement.review();
  expect([keys(), agreement.hasDifferedForLong]).toEqual([[], false]);
});

it('compares files under either secret of a rotation', () => {
  const [old, next] = ['o'.repeat(32), 'n'.repeat(32)];
  const file = 'mqtt.auth.password_file=/passwords';
  const withFile = (content: string, secrets: string[], states = new Map()) => {
    const set = [file, `grpc.secret=${secrets[0]}`, `grpc.additional_secret=${secrets[1]}`];
    const one = broker(set, [peer([file])], { states });
    const files = [{ digestOf: () => content }] as never;
    one.agreement.attach({ files, setAccessDifferences: () => {}, setRetention: async () => {} });
    return one;
  };
  const states = new Map([
    [2, { settingDigests: withFile('a', [next, old]).agreement.digests, recordsSettings: true }],
  ]);
  expect(['a', 'b'].map((content) => withFile(content, [old, next], states).keys())).toEqual([
    [],
    ['mqtt.auth.password_file'],
  ]);
});

it('knows of a former broker only what its file supplied', () => {
  const { settings, ...row } = peer(['mqtt.acl.rules=allow all #'], { supplies: ['access rules'] });
  const { keys, others } = broker([], [{ ...row, lacksBrokerRole: true, formerSettings: settings }]);
  expect([keys(), [...others.supplies]]).toEqual([[], [[2, ['access rules']]]]);
});

it('counts the plug-ins of a former broker only until it has a successor', () => {
  const { settings, ...row } = peer([], { supplies: ['plug-ins'] });
  const former: NodeRow = { ...row, id: 3, lacksBrokerRole: true, formerSettings: settings };
  const suppliers = (...rows: NodeRow[]) => [...broker([], [former, ...rows]).others.currentSupplies.keys()];
  expect(suppliers()).toEqual([3]);
  expect(suppliers(peer([], { supplies: ['plug-ins'] }, 'stopped'))).toEqual([2]);
  expect(suppliers(peer([]))).toEqual([]);
});
