// Changes go through a node, because their warnings depend on its settings and their previews on its clients.

import { AccessStore, unsuppliedClaimWarning } from '@robustmq/mqtt-broker/access';
import * as z from 'zod';
import { searchIn, toUnreachableNodes, WHOLE_PAGE } from '../api-schemas/common-fields.js';
import { RuleSet, RuleSetList, RuleSetPreview } from '../api-schemas/index.js';
import { unsearchedNodes } from '../peer-queries/peer-query-fan-out.js';
import {
  describeMissing,
  describePermission,
  describePermissionChanges,
  plural,
} from '../peer-queries/status-descriptions.js';
import { defaultDecision, defaultDecisionWarning, type StoredRules } from './acl-default-warning.js';
import { itemOperation } from './item-operation.js';
import { ON_RECONNECT, previewDeletion, withDeletion } from './message-deletion.js';
import { type Context, defineOperation, mqttSettingsOf } from './operation.js';
import { asInvalidField, conflict, invalidField, notFound } from './operation-error.js';
import { decodeCursor, firstPage } from './paging.js';
import { presentWarnings } from './user-name-warnings.js';

/** A preview lists at most this many lost permissions, and as many gained permissions. */
const CHANGES_MAX = 100;
/** With more rule sets, the warnings come from the index of a broker, which may lag the metadata by a moment. */
const SETS_READ_MAX = 500;
/** An error explains at most this many defeated deny rules. */
const DEFEATS_MAX = 5;

type NamedRules = Omit<RuleSet, 'revision'>;

const name = z.string().describe('The name of the rule set.');

export const listRuleSets = defineOperation({
  summary: 'Lists access rules in evaluation order',
  method: 'GET',
  path: '/authorization/rules',
  role: 'admin',
  needs: 'metadata',
  input: z.strictObject({ search: searchIn('the name of the set or of one of its rules'), ...WHOLE_PAGE }),
  output: RuleSetList,
  run: async ({ search, limit, cursor }, context) => {
    const { meta } = context;
    const { acl } = await mqttSettingsOf(context);
    const store = new AccessStore(await meta());
    const sets = await store.ruleSets({ search, after: decodeCursor(cursor), limit: limit + 1 });
    const decision = defaultDecision(acl, await storedRulesOf(store));
    return {
      ...firstPage(sets, limit, (set) => set.name),
      rulesFromConfigFile: [...acl.rules],
      decisionIfNoRuleMatches: decision,
      deniesOnceAnyRuleExists: decision === 'allow' && acl.default === 'deny-with-rules',
    };
  },
});

const getRuleSet = itemOperation(listRuleSets, {
  noun: 'rule set',
  input: z.strictObject({ name }),
  output: RuleSet,
  find: findRuleSet,
});

async function findRuleSet(id: { name: string }, { meta }: Context<'metadata'>): Promise<RuleSet | undefined> {
  return new AccessStore(await meta()).ruleSet(id.name);
}

export const setRuleSet = defineOperation({
  summary:
    'Adds or replaces a set of access rules. If an earlier rule defeats one of its deny rules, the set is stored, and the response is 409',
  method: 'PUT',
  path: '/authorization/rules/{name}',
  hasRevision: true,
  role: 'admin',
  needs: 'cluster',
  input: z.strictObject({
    name,
    rules: z
      .array(z.string().max(65_535))
      .max(10_000)
      .describe('Each `allow|deny publish|subscribe|all [user=NAME] [client=ID] FILTER`.'),
    revision: z.number().optional().describe('Ignored, so that a set can be sent as it was read. Use `If-Match`.'),
  }),
  previewOutput: RuleSetPreview,
  preview: previewRules,
  run: async (set, context) => {
    await checkRules(set, context);
    const warnings = await warningsOf(set, context);
    const defeated = await defeatedIn(set, context);
    await new AccessStore(await context.meta())
      .replaceRules(set.name, set.rules, context.precondition)
      .catch(asInvalidField('rules'));
    if (defeated.length > 0) {
      // A script that sees a success would take the access for revoked.
      await context.audit(describeChange(set));
      const more = defeated.length > DEFEATS_MAX ? ` The same holds for other rules, which \`acls try\` names.` : '';
      throw conflict(
        `The rule set ${set.name} was stored, but ${defeated.slice(0, DEFEATS_MAX).join('; and ')}.${more}`,
      );
    }
    return { message: `${set.name}: ${plural(set.rules.length, 'rule')} applied on all nodes.`, warnings };
  },
  audit: (set) => describeChange(set),
});

const createRuleSet = defineOperation({
  ...setRuleSet,
  summary: 'Adds a set of access rules',
  method: 'POST',
  path: '/authorization/rules',
  status: 201,
  hasRevision: false,
  preview: (set, context) => previewRules(set, onlyIfNew(set, context)),
  run: (set, context) => setRuleSet.run(set, onlyIfNew(set, context)),
});

export const deleteRuleSet = defineOperation({
  summary: 'Removes a set of access rules',
  method: 'DELETE',
  path: '/authorization/rules/{name}',
  hasRevision: true,
  role: 'admin',
  needs: 'cluster',
  input: z.strictObject({ name }),
  previewOutput: RuleSetPreview,
  preview: async (input, context) => {
    const set = await findRuleSet(input, context);
    if (set === undefined) throw noRuleSet(input.name);
    context.precondition(set.revision);
    const effect = await tryRules({ name: set.name, rules: [] }, context);
    const message = `The rule set ${set.name} would be deleted, with ${plural(set.rules.length, 'rule')}. ${effect.message}`;
    return { ...effect, message, wouldDelete: { ...effect.wouldDelete, accessRules: set.rules.length } };
  },
  run: async (input, context) => {
    const warnings = await warningsOf({ name: input.name, rules: [] }, context);
    await new AccessStore(await context.meta()).replaceRules(input.name, undefined, (revision) => {
      if (revision === undefined) throw noRuleSet(input.name);
      context.precondition(revision);
    });
    return { message: `Rule set ${input.name} removed.`, warnings };
  },
  audit: (input) => `removed the rule set ${input.name}`,
});

const describeChange = ({ name, rules }: NamedRules): string =>
  `set the rule set ${name}: ${rules.length === 0 ? 'none' : rules.join('; ')}`;

const noRuleSet = (set: string) => notFound(`Rule set ${set} not found.`);

const onlyIfNew = (set: NamedRules, context: Context<'cluster'>): Context<'cluster'> => ({
  ...context,
  precondition: (revision) => {
    if (revision !== undefined) throw conflict(`Rule set ${set.name} exists.`, 'To replace it, use PUT.');
  },
});

async function previewRules(set: NamedRules, context: Context<'cluster'>): Promise<Omit<RuleSetPreview, 'dryRun'>> {
  await checkRules(set, context);
  context.precondition((await findRuleSet(set, context))?.revision);
  return tryRules(set, context);
}

/** Errors: INVALID_REQUEST. */
async function checkRules(set: NamedRules, { meta }: Context<'cluster'>): Promise<void> {
  const store = new AccessStore(await meta());
  await store.checkRules(set.name, []).catch(asInvalidField('name'));
  await store.checkRules(set.name, set.rules).catch(asInvalidField('rules'));
}

/** Errors: INVALID_REQUEST for a mistyped claim. */
async function claimWarnings(set: NamedRules, { cluster }: Context<'cluster'>): Promise<string[]> {
  if (!set.rules.some((rule) => rule.includes('${claim.'))) return [];
  const { answers } = await cluster.query('rule warnings', set);
  for (const { refusal } of answers) if (refusal !== undefined) throw invalidField('rules', refusal);
  return [...new Set(answers.flatMap(({ unknownClaims }) => unknownClaims))].map(unsuppliedClaimWarning);
}

async function storedRulesOf(store: AccessStore): Promise<StoredRules> {
  if (await store.hasRules()) return 'some';
  return (await store.hasHad('rules')) ? 'deleted' : 'never';
}

/** To be called before the change. */
async function warningsOf(change: NamedRules, context: Context<'cluster'>): Promise<string[] | undefined> {
  const { acl } = await mqttSettingsOf(context);
  const store = new AccessStore(await context.meta());
  const after = change.rules.length > 0 || (await store.hasRules(change.name)) ? 'some' : 'none';
  const ofDefault = defaultDecisionWarning(acl, await storedRulesOf(store), after);
  if (change.rules.length === 0) return presentWarnings([ofDefault]);
  const isLarge = (await store.count('rule sets')) > SETS_READ_MAX;
  const [ofBroker] = isLarge ? (await context.cluster.query('rule warnings', change)).answers : [];
  const ofRules = ofBroker?.warnings ?? (await store.ruleWarnings(acl.rules, change));
  return presentWarnings([ofDefault, ...ofRules, ...(await claimWarnings(change, context))]);
}

/** Explains the deny rules of the set that an earlier rule defeats. */
async function defeatedIn(set: NamedRules, context: Context<'cluster'>): Promise<string[]> {
  if (!set.rules.some((rule) => rule.includes('deny'))) return [];
  const store = new AccessStore(await context.meta());
  const isLarge = (await store.count('rule sets')) > SETS_READ_MAX;
  const [ofBroker] = isLarge ? (await context.cluster.query('rule warnings', set)).answers : [];
  return ofBroker?.defeated ?? (await store.defeatedDenials((await mqttSettingsOf(context)).acl.rules, set));
}

/** Evaluates the rules on every node against that node's clients. */
async function tryRules(set: NamedRules, context: Context<'cluster'>): Promise<Omit<RuleSetPreview, 'dryRun'>> {
  const { answers, missing } = await context.cluster.query('try rules', { ...set, limit: CHANGES_MAX });
  const changesOf = (change: 'lost' | 'gained') =>
    answers.flatMap(({ node: nodeId, [change]: changes }) =>
      changes.map((one) => {
        const { client: clientId, user: username, topic, action } = one;
        return { clientId, username, nodeId, change, action, topic, message: describePermission(one) };
      }),
    );
  const lost = changesOf('lost');
  const gained = changesOf('gained');
  const permissionChanges = [...lost.slice(0, CHANGES_MAX), ...gained.slice(0, CHANGES_MAX)];
  const beyond = answers.reduce((sum, response) => sum + response.more, 0);
  const unanswered = unsearchedNodes({ answers, missing });
  const preview = {
    message:
      permissionChanges.length === 0 && unanswered.length > 0
        ? `It is unknown whether a client would be affected.${describeMissing(unanswered)}`
        : describePermissionChanges({ lost: lost.length, gained: gained.length, beyond }),
    wouldDelete: {},
    warnings: await warningsOf(set, context),
    permissionChanges,
    omittedChangeCount: lost.length + gained.length + beyond - permissionChanges.length,
    unreachableNodes: toUnreachableNodes(missing),
  };
  return withDeletion(preview, await previewDeletion({ change: 'rules', ...set }, context.cluster), ON_RECONNECT);
}

export const accessRuleOperations = { listRuleSets, createRuleSet, getRuleSet, setRuleSet, deleteRuleSet };
