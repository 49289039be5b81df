import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { PermissionChanges, previewRuleSet, RulePreview, ruleSetRequest } from '../components/acl-change-preview.js';
import { Confirm } from '../components/confirm-button.js';
import { ErrorText } from '../components/error-text.js';
import { ChangeForm, fieldValue, Input } from '../components/submit-form.js';
import { change } from '../data/api-client.js';
import type { RuleSet, RuleSetList, RuleSetPreview } from '../data/api-types.js';
import { useWholeList } from '../data/use-polling.js';

const NEW_SET = '50-dashboard';

function describeDefault({ decisionIfNoRuleMatches, deniesOnceAnyRuleExists }: RuleSetList): string {
  if (decisionIfNoRuleMatches === 'deny') return 'If none matches, the request is denied.';
  if (!deniesOnceAnyRuleExists) return 'If none matches, the request is allowed.';
  return 'Without rules, every request is allowed. The first rule changes this: from then on, a request that no rule allows is denied.';
}

/** All access rules in evaluation order. Each comes from a rule set or from the configuration. */
export function Rules(): JSX.Element {
  const { data, error, refetch } = useWholeList<RuleSetList>('/authorization/rules');
  const sets = data?.items ?? [];
  const set: SetAll = (name, rules) => change(...ruleSetRequest({ name, rules: [...rules] })).finally(refetch);
  return (
    <>
      <p>The first matching rule applies. {data && describeDefault(data)}</p>
      <ErrorText error={error} />
      <RuleTable configured={data?.rulesFromConfigFile ?? []} sets={sets} onSet={set} />
      <section>
        <h2>Add a rule</h2>
        <AddRule sets={sets} onSet={set} />
        <p class="dim">
          A rule starts with <code>allow</code> or <code>deny</code>, then <code>publish</code>, <code>subscribe</code>{' '}
          or <code>all</code>. <code>user=</code> and <code>client=</code> restrict it to a user or client; otherwise it
          applies to all clients. Rule sets are evaluated in name order.
        </p>
      </section>
    </>
  );
}

type SetAll = (name: string, rules: readonly string[]) => Promise<string>;

/** The form for a new rule. The first submit previews the affected clients, and the second adds the rule. */
function AddRule({ sets, onSet }: { readonly sets: readonly RuleSet[]; readonly onSet: SetAll }): JSX.Element {
  const [previewed, setPreviewed] = useState<{
    readonly set: Omit<RuleSet, 'revision'>;
    readonly preview: RuleSetPreview;
  }>();
  const act = async (form: FormData): Promise<string | undefined> => {
    const name = fieldValue(form, 'name') ?? NEW_SET;
    const before = sets.find((one) => one.name === name)?.rules ?? [];
    const wanted = { name, rules: [...before, fieldValue(form, 'rule') ?? ''] };
    if (JSON.stringify(wanted) !== JSON.stringify(previewed?.set))
      return void setPreviewed({ set: wanted, preview: await previewRuleSet(wanted) });
    setPreviewed(undefined);
    return await onSet(wanted.name, wanted.rules);
  };
  return (
    <>
      <ChangeForm verb={previewed ? 'Add the rule' : 'Add…'} act={act}>
        <label class="wide">
          Rule
          <input
            name="rule"
            class="mono"
            placeholder="allow subscribe user=ann garden/#"
            spellcheck={false}
            required
            onInput={() => setPreviewed(undefined)}
          />
        </label>
        <Input
          label="Append to rule set"
          name="name"
          list="rule-sets"
          defaultValue={sets.at(-1)?.name ?? NEW_SET}
          required
          onInput={() => setPreviewed(undefined)}
        />
        <datalist id="rule-sets">
          {sets.map(({ name }) => (
            <option key={name} value={name} />
          ))}
        </datalist>
      </ChangeForm>
      {previewed && <RulePreview preview={previewed.preview} />}
    </>
  );
}

interface RuleTableProps {
  readonly configured: readonly string[];
  readonly sets: readonly RuleSet[];
  readonly onSet: SetAll;
}

function RuleTable({ configured, sets, onSet }: RuleTableProps): JSX.Element {
  const rows = [
    ...configured.map((rule, index) => ({ rule, index, from: undefined, left: [] })),
    ...sets.flatMap((from) =>
      from.rules.map((rule, index) => ({ rule, index, from, left: from.rules.filter((_, other) => other !== index) })),
    ),
  ];
  return (
    <table class="rules stack">
      <thead>
        <tr>
          <th scope="col" class="num">
            <span class="unseen">Number</span>
          </th>
          <th scope="col">Rule</th>
          <th scope="col">Source</th>
          <th scope="col">
            <span class="unseen">Actions</span>
          </th>
        </tr>
      </thead>
      <tbody>
        {rows.map(({ rule, index, from, left }, number) => (
          <tr key={`${from?.name} ${index} ${rule}`}>
            <td class="num dim">{number + 1}</td>
            <td>
              <code>
                <bdi>{rule}</bdi>
              </code>
            </td>
            <td class="dim" data-t="Source">
              {from?.name ?? 'the configuration'}
            </td>
            <td class="num">
              {from && (
                <Confirm
                  label="Remove…"
                  isPlain
                  question={`Rule ${number + 1} will be removed on every node: ${rule}`}
                  preview={() => previewRuleSet({ name: from.name, rules: left })}
                  details={PermissionChanges}
                  verb="Remove the rule"
                  act={() => onSet(from.name, left)}
                  isDestructive
                />
              )}
            </td>
          </tr>
        ))}
      </tbody>
    </table>
  );
}
