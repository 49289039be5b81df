import { expect, it } from '@jest/globals';
import { loadConfig } from '@robustmq/node-runtime';
import { describeSettings } from './compare-settings.js';
import { suppliedBy } from './protections.js';
import { chooseSource, historyAtStart, lackedWhileServing, type SourceInputs } from './source-choice.js';

interface Case extends Partial<Pick<SourceInputs, 'hasJoined' | 'record'>> {
  readonly set?: readonly string[];
  /** What the file of node 1 has. */
  readonly supplies?: string[];
  /** The settings in the record of node 1. */
  readonly keys?: string[];
  /** The same, with their values. */
  readonly other?: readonly string[];
  /** Whether the cluster has forgotten node 1, and knows only its file. */
  readonly isForgotten?: boolean;
  readonly isStored?: boolean;
}

function inputsOf({ set, supplies, keys, other, isForgotten, isStored, hasJoined = true, record }: Case): SourceInputs {
  const own = loadConfig({ set });
  const current = { revision: 7, createdAtMs: 0, user: '', text: '', secrets: [], changed: [] };
  const active = { current: isStored ? current : undefined, supplied: supplies && { nodeId: 1, supplies, text: '' } };
  const others = { supplies: new Map(), currentSupplies: new Map(), recorded: [] };
  const digests = other
    ? describeSettings(loadConfig({ set: other }).config).digests
    : keys && Object.fromEntries(keys.map((key) => [key, '']));
  if (digests && isForgotten)
    Object.assign(active, { supplied: { nodeId: 1, supplies: suppliedBy(Object.keys(digests)), text: '', digests } });
  else if (digests) {
    const recorded = [{ id: 1, settings: { source: 'own', hasFile: true, digests } }];
    Object.assign(others, { recorded, currentSupplies: new Map([[1, suppliedBy(Object.keys(digests))]]) });
  }
  return { nodeId: 2, hasJoined, record, own, effective: own, active, others };
}

const RULES = { supplies: ['access rules'] };
const ANONYMOUS = 'mqtt.auth.anonymous=everywhere';
const ALL = {
  keys: ['mqtt.acl.rules', 'mqtt.auth.anonymous', 'mqtt.auth.password_file', 'mqtt.plugins', 'streams.a.filter'],
};
const WAIVERS = ['mqtt.acl.rules = []', 'mqtt.auth.users = {}', 'mqtt.plugins = []', 'mqtt.topics.streams = []'];
const PLUGINS = { supplies: ['plug-ins'], isStored: true };

it.each<[Case, RegExp]>([
  [{}, /^own$/],
  [{ isStored: true }, /^revision 7$/],
  [{ supplies: [] }, /^the file of node 1$/],
  [{ supplies: [], set: ['journal.retention=1d'] }, /^own$/],
  [RULES, /accepts no clients.*node 1, have access rules/],
  [{ ...RULES, record: { source: 'inherited' } }, /accepts no clients/],
  [{ ...RULES, record: { source: 'own' } }, /^own, but .*have access rules/],
  [{ ...RULES, hasJoined: false }, /^own, but .*have access rules/],
  [{ ...RULES, set: ['mqtt.acl.rules=[]'] }, /^own$/],
  [{ ...RULES, isStored: true }, /^revision 7$/],
  [{ ...RULES, set: [ANONYMOUS] }, /accepts no clients.*have access rules that it lacks.*set mqtt.acl.rules = \[\] in/],
  [{ ...ALL, set: [ANONYMOUS] }, /accepts no clients.*have access rules, logins, plug-ins, streams that/],
  [
    { ...ALL, set: [ANONYMOUS], record: { source: 'own' } },
    /^own, but this broker serves without access rules, logins/,
  ],
  [{ ...ALL, set: WAIVERS }, /^own$/],
  ...WAIVERS.map((waiver): [Case, RegExp] => [
    { ...ALL, set: WAIVERS.filter((other) => other !== waiver) },
    new RegExp(`accepts no clients.*set ${waiver.split(' ')[0]} = .. in its file`),
  ]),
  [{ keys: ['mqtt.auth.anonymous'], set: [ANONYMOUS] }, /^own$/],
  [{ other: [ANONYMOUS, 'mqtt.acl.default=allow'], set: ['journal.retention=1d'] }, /^own$/],
  [{ other: [ANONYMOUS, 'mqtt.auth.password_file=a'], set: ['journal.retention=1d'] }, /accepts no clients/],
  [{ other: [ANONYMOUS], isForgotten: true, set: ['journal.retention=1d'] }, /^own$/],
  [{ other: [ANONYMOUS, 'mqtt.auth.password_file=a'], isForgotten: true, set: [ANONYMOUS] }, /accepts no clients/],
  [{ other: ['mqtt.auth.anonymous=nowhere'], set: ['journal.retention=1d'] }, /accepts no clients/],
  [{ keys: ['mqtt.auth.http.url', 'mqtt.auth.http.timeout'], set: ['mqtt.auth.password_file=a'] }, /^own$/],
  [{ keys: ['mqtt.acl.default'], set: ['mqtt.acl.subscriptions=whole'] }, /accepts no clients/],
  [{ ...RULES, keys: ['journal.retention'], set: [ANONYMOUS] }, /^own$/],
  [PLUGINS, /accepts no clients, because it has no plug-ins/],
  [{ ...PLUGINS, set: ['journal.retention=1d'] }, /accepts no clients/],
  [{ ...PLUGINS, set: ['mqtt.plugins=[]'] }, /^revision 7$/],
  [{ ...PLUGINS, record: { source: 'stored' } }, /^revision 7, but .*have plug-ins/],
])('%j', (given, expected) => {
  const inputs = inputsOf(given);
  const history = historyAtStart(inputs);
  const wanted = chooseSource(history, inputs);
  const outcome =
    'obstacle' in wanted ? [wanted.obstacle] : [wanted.source?.name ?? 'own', lackedWhileServing(history, inputs)];
  expect(outcome.filter(Boolean).join(', but ')).toMatch(expected);
});
