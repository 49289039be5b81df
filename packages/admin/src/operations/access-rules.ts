// Changes go through a node, because their warnings depend on its settings and their previews on its clients.

import { AccessStore } from '@robustmq/mqtt-broker/access';
import * as z from 'zod';
import { toUnreachableNodes, WHOLE_PAGE } from '../api-schemas/v2/common-fields.js';
import { RuleSet, RuleSetList, RuleSetPreview } from '../api-schemas/v2/index.js';
import { describePermission, describePermissionChanges, plural } from '../peer-queries/status-descriptions.js';
import { defaultDecision, defaultDecisionWarning } from './acl-default-warning.js';
import { itemOperation } from './item-operation.js';
import { ON_RECONNECT, previewDeletion, withDeletion } from './message-deletion.js';
import { type Context, defineOperation } from './operation.js';
import { asInvalidField, conflict, notFound } from './operation-error.js';
import { pageOf } from './paging.js';
import { presentWarnings } from './user-name-warnings.js';

/** A preview lists at most this many lost permissions, and as many gained permissions. */
const CHANGES_MAX = 100;

const name = z.string().describe('The name of the rule set.');

export const listRuleSets = defineOperation({
  summary: 'Lists access rules in evaluation order',
  method: 'GET',
  path: '/authorization/rules',
  role: 'admin',
  needs: 'metadata',
  input: z.strictObject(WHOLE_PAGE),
  output: RuleSetList,
  run: async (page, { meta, config }) => {
    const { acl } = config().mqtt;
    const sets = (await new AccessStore(await meta()).rules()).map((set) => ({
      name: set.name,
      rules: [...set.rules],
    }));
    const decision = defaultDecision(acl, sets);
    return {
      ...pageOf(sets, page, (set) => set.name),
      rulesFromConfigFile: [...acl.rules],
      decisionIfNoRuleMatches: decision,
      deniesOnceAnyRuleExists: decision === 'allow' && acl.default === 'deny-with-rules',
    };
  },
});

const getRuleSet = itemOperation(listRuleSets, { noun: 'rule set', input: z.strictObject({ name }), output: RuleSet });

export const setRuleSet = defineOperation({
  summary: 'Adds or replaces a set of access rules',
  method: 'PUT',
  path: '/authorization/rules/{name}',
  role: 'admin',
  needs: 'cluster',
  input: z.strictObject({
    name,
    rules: z
      .array(z.string().max(65_535))
      .max(10_000)
      .describe('Each `allow|deny publish|subscribe|all [user=NAME] [client=ID] FILTER`.'),
  }),
  previewOutput: RuleSetPreview,
  preview: previewRules,
  run: async (set, context) => {
    const warnings = await warningsOf(set, context);
    await new AccessStore(await context.meta()).setRules(set.name, set.rules).catch(asInvalidField('rules'));
    return { message: `${set.name}: ${plural(set.rules.length, 'rule')} applied on all nodes.`, warnings };
  },
  audit: (set) => `set the rule set ${set.name}: ${set.rules.length === 0 ? 'none' : set.rules.join('; ')}`,
});

const createRuleSet = defineOperation({
  ...setRuleSet,
  summary: 'Adds a set of access rules',
  method: 'POST',
  path: '/authorization/rules',
  status: 201,
  preview: (set, context) => assertNew(set, context).then(() => previewRules(set, context)),
  run: (set, context) => assertNew(set, context).then(() => setRuleSet.run(set, context)),
});

export const deleteRuleSet = defineOperation({
  summary: 'Removes a set of access rules',
  method: 'DELETE',
  path: '/authorization/rules/{name}',
  role: 'admin',
  needs: 'cluster',
  input: z.strictObject({ name }),
  previewOutput: RuleSetPreview,
  preview: async (input, context) => {
    const set = (await new AccessStore(await context.meta()).rules()).find((one) => one.name === input.name);
    if (set === undefined) throw noRuleSet(input.name);
    const effect = await tryRules({ name: set.name, rules: [] }, context);
    const message = `The rule set ${set.name} would be deleted, with ${plural(set.rules.length, 'rule')}. ${effect.message}`;
    return { ...effect, message, wouldDelete: { ...effect.wouldDelete, accessRules: set.rules.length } };
  },
  run: async (input, context) => {
    const warnings = await warningsOf({ name: input.name, rules: [] }, context);
    if ((await new AccessStore(await context.meta()).removeRules(input.name)) === 'unknown')
      throw noRuleSet(input.name);
    return { message: `Rule set ${input.name} removed.`, warnings };
  },
  audit: (input) => `removed the rule set ${input.name}`,
});

const noRuleSet = (set: string) => notFound(`Rule set ${set} not found.`);

/** Errors: CONFLICT. */
async function assertNew(set: RuleSet, { meta }: Context<'metadata'>): Promise<void> {
  if ((await new AccessStore(await meta()).rules()).some((one) => one.name === set.name))
    throw conflict(`Rule set ${set.name} exists.`, 'To replace it, use PUT.');
}

async function previewRules(set: RuleSet, context: Context<'cluster'>): Promise<Omit<RuleSetPreview, 'dryRun'>> {
  await new AccessStore(await context.meta()).checkRules(set.name, set.rules).catch(asInvalidField('rules'));
  return tryRules(set, context);
}

/** To be called before the change. */
async function warningsOf(change: RuleSet, { meta, config }: Context<'metadata'>): Promise<string[] | undefined> {
  const { acl } = config().mqtt;
  const store = new AccessStore(await meta());
  return presentWarnings([
    defaultDecisionWarning(acl, await store.rules(), change),
    ...(await store.ruleWarnings(acl.rules, change)),
  ]);
}

/** Evaluates the rules on every node against that node's clients. */
async function tryRules(set: RuleSet, context: Context<'cluster'>): Promise<Omit<RuleSetPreview, 'dryRun'>> {
  const { answers, missing } = await context.cluster.query('try rules', { ...set, limit: CHANGES_MAX });
  const changesOf = (change: 'lost' | 'gained') =>
    answers.flatMap(({ node: nodeId, [change]: changes }) =>
      changes.map((one) => {
        const { client: clientId, user: username, topic, action } = one;
        return { clientId, username, nodeId, change, action, topic, message: describePermission(one) };
      }),
    );
  const [lost, gained] = [changesOf('lost'), changesOf('gained')];
  const permissionChanges = [...lost.slice(0, CHANGES_MAX), ...gained.slice(0, CHANGES_MAX)];
  const beyond = answers.reduce((sum, response) => sum + response.more, 0);
  const preview = {
    message: describePermissionChanges({ lost: lost.length, gained: gained.length, beyond }),
    wouldDelete: {},
    warnings: await warningsOf(set, context),
    permissionChanges,
    omittedChangeCount: lost.length + gained.length + beyond - permissionChanges.length,
    unreachableNodes: toUnreachableNodes(missing),
  };
  return withDeletion(preview, await previewDeletion({ change: 'rules', ...set }, context.cluster), ON_RECONNECT);
}

export const accessRuleOperations = { listRuleSets, createRuleSet, getRuleSet, setRuleSet, deleteRuleSet };
