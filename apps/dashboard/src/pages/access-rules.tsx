import type { ComponentChildren, JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import {
  PermissionChanges,
  RulePreview,
  type RuleSetChange,
  ruleSetRequest,
} from '../components/acl-change-preview.js';
import { showResult } from '../components/action-notice.js';
import { Confirm } from '../components/confirm-button.js';
import { ErrorText } from '../components/error-text.js';
import { describeEmptyPage, ListPages, ListSearch } from '../components/list-controls.js';
import { ChangeForm, fieldValue, Input } from '../components/submit-form.js';
import { change, dryRun, get, type RequestError } from '../data/api-client.js';
import type { RuleSet, RuleSetList, RuleSetPreview } from '../data/api-types.js';
import { type Paging, useListPage } from '../data/use-list-page.js';

const NEW_SET = '50-dashboard';

function describeDefault({ decisionIfNoRuleMatches, deniesOnceAnyRuleExists }: RuleSetList): string {
  if (decisionIfNoRuleMatches === 'deny') return 'If none matches, the request is denied.';
  if (!deniesOnceAnyRuleExists) return 'If none matches, the request is allowed.';
  return 'Without rules, every request is allowed. The first rule changes this: from then on, a request that no rule allows is denied.';
}

interface Changes {
  readonly preview: (set: RuleSetChange) => Promise<RuleSetPreview>;
  /** Resolves to `done`, followed by the response. */
  readonly save: (set: RuleSetChange, done: string) => Promise<string>;
}

/** The access rules in evaluation order, by pages of whole sets. Each comes from a set or from the configuration. */
export function Rules(): JSX.Element {
  const paging = useListPage<RuleSetList>('/authorization/rules');
  const { data, error, refetch } = paging;
  // A request is refused if the set has changed elsewhere. The table must then show that change.
  const changes: Changes = {
    preview: (set) => dryRun<RuleSetPreview>(...ruleSetRequest(set)).finally(refetch),
    save: async (set, done) => `${done} ${await change(...ruleSetRequest(set)).finally(refetch)}`,
  };
  return (
    <>
      <p>The first matching rule applies. {data && describeDefault(data)}</p>
      <ListSearch label="Find a rule or rule set" />
      <ErrorText error={error} />
      {data && (
        <>
          <RuleTable list={data} paging={paging} changes={changes} />
          <ListPages list={paging} />
          <section>
            <h2>Add a rule</h2>
            <AddRule
              sets={data.items}
              isWhole={paging.isFromStart && data.nextCursor === undefined}
              changes={changes}
            />
            <p class="dim">
              A rule starts with <code>allow</code> or <code>deny</code>, then <code>publish</code>,{' '}
              <code>subscribe</code> or <code>all</code>. <code>user=</code> and <code>client=</code> restrict it to a
              user or client; otherwise it applies to all clients. Rule sets are evaluated in name order.
            </p>
          </section>
        </>
      )}
    </>
  );
}

interface RuleFormProps {
  readonly verb: 'Add' | 'Save';
  readonly rule?: string;
  /** Returns the set with the rule of the form. */
  readonly setWith: (rule: string, form: FormData) => RuleSetChange | Promise<RuleSetChange>;
  readonly preview: Changes['preview'];
  readonly save: (set: RuleSetChange) => Promise<string>;
  /** The fields that place the rule. */
  readonly children: ComponentChildren;
}

/** The first submit previews the affected clients. The second stores exactly the set that was previewed. */
function RuleForm({ verb, rule = '', setWith, preview, save, children }: RuleFormProps): JSX.Element {
  const [shown, setShown] = useState<{ fields: string; set: RuleSetChange; preview: RuleSetPreview }>();
  const act = async (form: FormData): Promise<string | undefined> => {
    const fields = JSON.stringify([...form]);
    setShown(undefined);
    if (fields === shown?.fields) return await save(shown.set);
    const set = await setWith(fieldValue(form, 'rule') ?? '', form);
    return void setShown({ fields, set, preview: await preview(set) });
  };
  return (
    <div onInput={() => setShown(undefined)}>
      <ChangeForm verb={shown ? `${verb} the rule` : `${verb}…`} act={act}>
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
        {children}
      </ChangeForm>
      {shown && <RulePreview preview={shown.preview} />}
    </div>
  );
}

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
  const setWith = async (rule: string, form: FormData): Promise<RuleSetChange> => {
    const name = fieldValue(form, 'name') ?? NEW_SET;
    const before = sets.find((one) => one.name === name) ?? (isWhole ? undefined : await fetchSet(name));
    return { name, rules: [...(before?.rules ?? []), rule], revision: before?.revision ?? 'none' };
  };
  const save = (set: RuleSetChange): Promise<string> => {
    setLastName(set.name);
    return changes.save(set, 'The rule was added.');
  };
  return (
    <RuleForm verb="Add" setWith={setWith} preview={changes.preview} save={save}>
      <Input label="Append to rule set" name="name" list="rule-sets" defaultValue={lastName} required />
      <datalist id="rule-sets">
        {sets.map(({ name }) => (
          <option key={name} value={name} />
        ))}
      </datalist>
    </RuleForm>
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
          <RuleRow
            key={`${row.from?.name} ${row.index} ${row.rule}`}
            {...row}
            number={(isFromStart ? position : row.index) + 1}
            changes={changes}
          />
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

function RuleRow(row: RuleRowProps): JSX.Element {
  const { rule, from, index, number, changes } = row;
  const [isEditing, setEditing] = useState(false);
  return (
    <>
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
              <button type="button" class="plain" aria-expanded={isEditing} onClick={() => setEditing(!isEditing)}>
                Edit…
              </button>{' '}
              <Confirm
                label="Remove…"
                isPlain
                question={`Rule ${number} will be removed on every node: ${rule}`}
                preview={() => changes.preview(without(from, index))}
                details={PermissionChanges}
                verb="Remove the rule"
                act={() => changes.save(without(from, index), 'The rule was removed.')}
                isDestructive
              />
            </>
          )}
        </td>
      </tr>
      {from && isEditing && <EditRule {...row} from={from} onClose={() => setEditing(false)} />}
    </>
  );
}

/** Changes the text and the position of a rule in one request, so that no client loses its access in between. */
function EditRule({
  rule,
  from,
  index,
  number,
  changes,
  onClose,
}: RuleRowProps & { from: RuleSet; onClose: () => void }): JSX.Element {
  const first = number - index;
  const cell = useRef<HTMLTableCellElement>(null);
  useEffect(() => cell.current?.querySelector('input')?.focus(), []);
  const setWith = (edited: string, form: FormData): RuleSetChange => ({
    ...from,
    rules: without(from, index).rules.toSpliced(Number(form.get('number')) - first, 0, edited),
  });
  const save = async (set: RuleSetChange): Promise<string> => {
    await showResult(changes.save(set, 'The rule was saved.'));
    onClose();
    return '';
  };
  return (
    <tr class="editor">
      <td colSpan={4} ref={cell}>
        <div class="sure">
          <RuleForm verb="Save" rule={rule} setWith={setWith} preview={changes.preview} save={save}>
            <Input
              // A change of an earlier set renumbers the rules.
              key={first}
              label={`Number (${first} to ${first + from.rules.length - 1})`}
              name="number"
              type="number"
              min={first}
              max={first + from.rules.length - 1}
              defaultValue={number}
              required
            />
          </RuleForm>
          <div>
            <button type="button" onClick={onClose}>
              Cancel
            </button>
          </div>
        </div>
      </td>
    </tr>
  );
}
