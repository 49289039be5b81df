import { expect, it } from '@jest/globals';
import { loadConfig } from '@robustmq/node-runtime';
import { chooseSource, historyAtStart, lackedWhileServing, type SourceInputs } from './source-choice.js';

interface Case extends Partial<Pick<SourceInputs, 'hasJoined' | 'record'>> {
  readonly set?: readonly string[];
  /** What the file of node 1 has. */
  readonly supplies?: string[];
  readonly isStored?: boolean;
}

function inputsOf({ set, supplies, isStored, hasJoined = true, record }: Case): SourceInputs {
  const own = loadConfig({ set });
  const current = { revision: 7, createdAtMs: 0, user: '', text: '', secrets: [], changed: [] };
  const active = { current: isStored ? current : undefined, supplied: supplies && { nodeId: 1, supplies, text: '' } };
  const others = { supplies: new Map(), currentSupplies: new Map() };
  return { nodeId: 2, hasJoined, record, own, effective: own, active, others };
}

const RULES = { supplies: ['access rules'] };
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
