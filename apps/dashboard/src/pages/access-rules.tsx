import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { PermissionChanges, type RuleSetChange, ruleSetRequest } from '../components/acl-change-preview.js';
import { Confirm } from '../components/confirm-button.js';
import { ErrorText } from '../components/error-text.js';
import { describeEmptyPage, ListPages, ListSearch } from '../components/list-controls.js';
import { ChangeForm, fieldValue, Input } from '../components/submit-form.js';
import type { Change } from '../components/use-change.js';
import { change, dryRun, get, type RequestError } from '../data/api-client.js';
import type { RuleSet, RuleSetList, RuleSetPreview } from '../data/api-types.js';
import { type Paging, useListPage } from '../data/use-list-page.js';

const NEW_SET = '50-dashboard';

function describeDefault({ decisionIfNoRuleMatches, deniesOnceAnyRuleExists }: RuleSetList): string {
  if (decisionIfNoRuleMatches === 'deny') return 'If none matches, the request is denied.';
  if (!deniesOnceAnyRuleExists) return 'If none matches, the request is allowed.';
  return 'Without rules, every request is allowed. The first rule changes this: from then on, a request that no rule allows is denied.';
}

type PreviewedSet = RuleSetPreview & { readonly set: RuleSetChange };

/** Returns the change that stores exactly the set that was previewed. `done` precedes the server's response. */
type Changes = (
  setOf: (form: FormData) => RuleSetChange | Promise<RuleSetChange>,
  done: string,
) => Change<PreviewedSet>;

/** The access rules in evaluation order, by pages of whole sets. Each comes from a set or from the configuration. */
export function Rules(): JSX.Element {
  const paging = useListPage<RuleSetList>('/authorization/rules');
  const { data, error, refetch } = paging;
  // A request is refused if the set has changed elsewhere. The table must then show that change.
  const changes: Changes = (setOf, done) => ({
    preview: async (form) => {
      const set = await setOf(form);
      return { ...(await dryRun<RuleSetPreview>(...ruleSetRequest(set)).finally(refetch)), set };
    },
    details: PermissionChanges,
    act: async (_, { set }: PreviewedSet) => `${done} ${await change(...ruleSetRequest(set)).finally(refetch)}`,
  });
  // The form keeps its text while a page fails to load.
  const [hasLoaded, setLoaded] = useState(false);
  if (data && !hasLoaded) setLoaded(true);
  return (
    <>
      <p>The first matching rule applies. {data && describeDefault(data)}</p>
      <ListSearch label="Find a rule or rule set" />
      <ErrorText error={error} />
      {data && <RuleTable list={data} paging={paging} changes={changes} />}
      <ListPages list={paging} />
      {hasLoaded && (
        <section>
          <h2>Add a rule</h2>
          <AddRule
            sets={data?.items ?? []}
            isWhole={paging.isFromStart && !paging.isLoading && data !== undefined && data.nextCursor === undefined}
            changes={changes}
          />
          <p class="dim">
            A rule starts with <code>allow</code> or <code>deny</code>, then <code>publish</code>,{' '}
            <code>subscribe</code> or <code>all</code>. <code>user=</code> and <code>client=</code> restrict it to a
            user or client; otherwise it applies to all clients. Rule sets are evaluated in name order.
          </p>
        </section>
      )}
    </>
  );
}

const RuleField = ({ rule = '' }: { readonly rule?: string }): JSX.Element => (
  <label class="wide">
    Rule
    <input
      name="rule"
      class="mono"
      placeholder="allow subscribe user=ann garden/#"
      defaultValue={rule}
      spellcheck={false}
      required
    />
  </label>
);

const ruleIn = (form: FormData): string => fieldValue(form, 'rule') ?? '';

const fetchSet = (name: string): Promise<RuleSet | undefined> =>
  get<RuleSet>('/authorization/rules/{name}', { name }).catch((error: RequestError) => {
    if (error.code !== 'NOT_FOUND') throw error;
    return undefined;
  });

interface AddRuleProps {
  readonly sets: readonly RuleSet[];
  /** Whether there are no other sets. */
  readonly isWhole: boolean;
  readonly changes: Changes;
}

function AddRule({ sets, isWhole, changes }: AddRuleProps): JSX.Element {
  // Only the last set is a safe default. In an earlier one, a new rule would override the rules of later sets.
  const [lastName, setLastName] = useState(isWhole ? (sets.at(-1)?.name ?? NEW_SET) : '');
  const setOf = async (form: FormData): Promise<RuleSetChange> => {
    const name = fieldValue(form, 'name') ?? NEW_SET;
    const before = sets.find((one) => one.name === name) ?? (isWhole ? undefined : await fetchSet(name));
    return { name, rules: [...(before?.rules ?? []), ruleIn(form)], revision: before?.revision ?? 'none' };
  };
  const addition = changes(setOf, 'The rule was added.');
  const act = (form: FormData, preview: PreviewedSet): Promise<string> => {
    setLastName(preview.set.name);
    return addition.act(form, preview);
  };
  return (
    <ChangeForm label="Add…" verb="Add the rule" {...addition} act={act}>
      <RuleField />
      <Input label="Append to rule set" name="name" list="rule-sets" defaultValue={lastName} required />
      <datalist id="rule-sets">
        {sets.map(({ name }) => (
          <option key={name} value={name} />
        ))}
      </datalist>
    </ChangeForm>
  );
}

interface RuleTableProps {
  readonly list: RuleSetList;
  readonly paging: Paging;
  readonly changes: Changes;
}

function RuleTable({ list, paging, changes }: RuleTableProps): JSX.Element {
  const { search = '', cursors, isFromStart } = paging;
  const rows = [
    ...list.rulesFromConfigFile
      .map((rule, index) => ({ rule, index, from: undefined }))
      .filter(({ rule }) => cursors.length === 0 && rule.toUpperCase().includes(search.toUpperCase())),
    ...list.items.flatMap((from) => from.rules.map((rule, index) => ({ rule, index, from }))),
  ];
  if (rows.length === 0 && !isFromStart) return <p class="dim">{describeEmptyPage('rules', paging)}</p>;
  return (
    <table class="rules stack">
      {!isFromStart && <caption class="dim">Rules are numbered within their set.</caption>}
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
        {rows.map((row, position) => (
          <RuleRow key={keyOf(row)} {...row} number={(isFromStart ? position : row.index) + 1} changes={changes} />
        ))}
      </tbody>
    </table>
  );
}

interface RuleRowProps {
  readonly rule: string;
  /** Undefined for a rule of the configuration. */
  readonly from: RuleSet | undefined;
  /** The index in its set. */
  readonly index: number;
  /** The number in the table. */
  readonly number: number;
  readonly changes: Changes;
}

const without = (set: RuleSet, index: number): RuleSet => ({ ...set, rules: set.rules.toSpliced(index, 1) });

/** A rule keeps its key when it is renumbered, so that its open editor follows it. */
function keyOf({ rule, from, index }: Pick<RuleRowProps, 'rule' | 'from' | 'index'>): string {
  const isFirst = from?.rules.indexOf(rule) === index;
  return JSON.stringify([from?.name, rule, isFirst || index]);
}

function RuleRow(row: RuleRowProps): JSX.Element {
  const { rule, from, index, number, changes } = row;
  return (
    <tr>
      <td class="num dim">{number}</td>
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
          <>
            <EditRule {...row} from={from} />{' '}
            <Confirm
              label="Remove…"
              isPlain
              question={`Rule ${number} will be removed on every node: ${rule}`}
              verb="Remove the rule"
              {...changes(() => without(from, index), 'The rule was removed.')}
              isDestructive
            />
          </>
        )}
      </td>
    </tr>
  );
}

/** Changes the text and the position of a rule in one request, so that no client loses its access in between. */
function EditRule({ rule, from, index, number, changes }: RuleRowProps & { from: RuleSet }): JSX.Element {
  const first = number - index;
  const last = first + from.rules.length - 1;
  const setOf = (form: FormData): RuleSetChange => ({
    ...from,
    rules: without(from, index).rules.toSpliced(Number(form.get('number')) - first, 0, ruleIn(form)),
  });
  const fields = (
    <>
      <RuleField rule={rule} />
      <Input
        // A change elsewhere can renumber the rules.
        key={`${first} ${number}`}
        label={`Number (${first} to ${last})`}
        name="number"
        type="number"
        min={first}
        max={last}
        defaultValue={number}
        required
      />
    </>
  );
  return (
    <Confirm
      label="Edit…"
      isPlain
      question={`Rule ${number}, of the set ${from.name}: ${rule}`}
      fields={fields}
      verb="Save the rule"
      {...changes(setOf, 'The rule was saved.')}
    />
  );
}
