import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { showResult } from '../components/action-notice.js';
import { Confirm, deletesData } from '../components/confirm-button.js';
import { type Column, DataTable } from '../components/data-table.js';
import { ErrorText, Warnings } from '../components/error-text.js';
import { describeEmptyPage, ListPages, ListSearch } from '../components/list-controls.js';
import { ChangeForm, fieldValue, Input, Select } from '../components/submit-form.js';
import { change, dryRun, RequestError } from '../data/api-client.js';
import type { Preview, Role, User, UserList } from '../data/api-types.js';
import { login, ROLES } from '../data/login-state.js';
import { useListPage } from '../data/use-list-page.js';

const PERMISSIONS: Readonly<Record<Role | 'none', string>> = {
  none: 'MQTT only',
  view: 'status only, no payloads',
  read: 'status and payloads',
  operate: 'publish, disconnect, ban',
  admin: 'full access',
};

const USER = '/users/{username}';
/** Ends the warning that lists the tokens of a user. A checkbox replaces it. */
const REVOKE_ADVICE = /\. [^.]*--revoke-tokens[^.]*$/;
const USER_ROLES = ['none', ...ROLES] as const;

export function Users(): JSX.Element {
  const list = useListPage<UserList>('/users');
  const { data, error, refetch } = list;
  const [warned, setWarned] = useState<{ readonly username: string | undefined; readonly preview: Preview }>();
  const add = async (form: FormData): Promise<string | undefined> => {
    const username = fieldValue(form, 'name');
    const claims = claimsIn(form);
    const user = {
      username,
      password: form.get('password') || undefined,
      role: form.get('role'),
      ...(Object.keys(claims).length > 0 && { claims }),
    };
    // The first user locks other clients out, so the operator sees the warnings first.
    const preview = data?.items.length ? undefined : await dryRun('POST', '/users', user);
    const isSeen = warned?.username === username && `${warned?.preview.warnings}` === `${preview?.warnings}`;
    setWarned(preview?.warnings && !isSeen ? { username, preview } : undefined);
    if (preview?.warnings && !isSeen) return undefined;
    return change('POST', '/users', user).finally(refetch);
  };
  const columns: Column<User>[] = [
    {
      name: 'User',
      cell: ({ username, hasPassword }) => (
        <>
          <b dir="auto">{username}</b> {hasPassword === false && <span class="dim">no password</span>}
        </>
      ),
    },
    { name: 'Dashboard role', cell: ({ role }) => role ?? 'none' },
    { name: 'Claims', cell: ({ claims }) => <span dir="auto">{linesOf(claims).join(', ') || 'none'}</span> },
    { cell: (user) => <UserActions user={user} onChange={refetch} /> },
  ];
  const disconnects = warned?.preview.wouldDelete['anonymousConnections'] !== undefined;
  const confirmation = disconnects ? 'Save and disconnect them' : 'Save anyway';
  return (
    <>
      <p>
        Users and devices that log in with a password or a certificate. The role determines their dashboard permissions.
        Access rules and quotas can use their claims, such as <code>tenant=acme</code>.
      </p>
      <ListSearch label="Find a user" />
      <ErrorText error={error} />
      <DataTable class="stack users" columns={columns} items={data?.items ?? []} keyOf={({ username }) => username} />
      {data?.items.length === 0 && (
        <p class="dim">{list.isFromStart ? 'No users yet.' : describeEmptyPage('users', list)}</p>
      )}
      <ListPages list={list} />
      <section>
        <h2>Add a user</h2>
        <p class="dim">The name of a certificate needs only claims.</p>
        <ChangeForm verb={warned ? confirmation : 'Save'} act={add}>
          <Input label="Name" name="name" autocomplete="off" required />
          <PasswordField isOptional />
          <RoleField roles={USER_ROLES} initial="none" />
          <ClaimsField initial={{}} />
        </ChangeForm>
        <Warnings warnings={warned?.preview.warnings} />
      </section>
    </>
  );
}

const linesOf = (claims: User['claims'] | undefined): string[] =>
  Object.entries(claims ?? {}).map((pair) => pair.join('='));

const invalid = (detail: string): RequestError => new RequestError({ status: 400, detail });

function claimsIn(form: FormData): User['claims'] {
  const claims = new Map<string, string>();
  for (const line of (fieldValue(form, 'claims') ?? '').split('\n').filter((one) => one.trim() !== '')) {
    const [, name, value = ''] = /^([^=]+)=(.*)$/s.exec(line)?.map((part) => part.trim()) ?? [];
    if (name === undefined) throw invalid(`"${line.trim()}" is not a claim. Use NAME=VALUE, as in tenant=acme.`);
    if (claims.has(name)) throw invalid(`The claim ${name} is given twice. It can have one value.`);
    claims.set(name, value);
  }
  return Object.fromEntries(claims);
}

const ClaimsField = ({ initial }: { initial: User['claims'] | undefined }): JSX.Element => {
  const [text] = useState(linesOf(initial).join('\n')); // polling must not replace what is being edited
  return (
    <label>
      Claims, one per line
      <textarea name="claims" placeholder="tenant=acme" rows={2} spellcheck={false} defaultValue={text} />
    </label>
  );
};

/** The consequences depend on what is typed, so a change that would delete something is confirmed a second time. */
function EditClaims({ user, onChange }: { user: User; onChange: () => void }): JSX.Element {
  const [opened, setOpened] = useState<User>();
  const [seen, setSeen] = useState<{ readonly text: string; readonly preview: Preview }>();
  const close = (): void => {
    setOpened(undefined);
    setSeen(undefined);
  };
  if (opened === undefined)
    return (
      <button type="button" class="plain" onClick={() => setOpened(user)}>
        Change the claims…
      </button>
    );
  const { username, revision } = opened;
  const save = async (form: FormData): Promise<undefined> => {
    const input = { username, claims: claimsIn(form) };
    const text = JSON.stringify(input);
    const preview = seen?.text === text ? undefined : await dryRun('PUT', USER, input, { revision }).finally(onChange);
    if (preview && (deletesData(preview) || preview.warnings)) return void setSeen({ text, preview });
    await showResult(change('PUT', USER, input, { revision }).finally(onChange));
    return void close();
  };
  return (
    <div class="sure">
      <p>
        A change closes the connections of {username}. Its clients lose the queued messages that the new claims deny.
      </p>
      <ChangeForm verb={seen ? 'Change them anyway' : 'Change the claims'} act={save}>
        <ClaimsField initial={opened.claims} />
      </ChangeForm>
      <div aria-live="polite">
        {seen && <p>{seen.preview.message}</p>}
        <Warnings warnings={seen?.preview.warnings} />
      </div>
      <button type="button" onClick={close}>
        Cancel
      </button>
    </div>
  );
}

function UserActions({ user, onChange }: { user: User; onChange: () => void }): JSX.Element {
  const { username, role, revision } = user;
  const set = (field: 'password' | 'role') => (form: FormData) =>
    change('PUT', USER, { username, [field]: form.get(field) }, { revision }).finally(onChange);
  const [hasTokens, setHasTokens] = useState(false);
  const previewRemoval = async (): Promise<Preview> => {
    const { warnings = [], ...preview } = await dryRun('DELETE', USER, { username }, { revision });
    setHasTokens(warnings.some((warning) => REVOKE_ADVICE.test(warning)));
    return { ...preview, warnings: warnings.map((warning) => warning.replace(REVOKE_ADVICE, '')) };
  };
  const remove = (form: FormData) =>
    change('DELETE', USER, { username, ...(form.has('revoke') && { revokeTokens: true }) }, { revision }).finally(
      onChange,
    );
  const own =
    username === login.value?.username
      ? ' This is your own account. Without the admin role, you cannot undo the change.'
      : '';
  return (
    <div class="row">
      <Confirm
        label="Set a password…"
        isPlain
        question={`Set a new password for ${username}. This ends the user's logins and connections. The role does not change.`}
        more={<PasswordField />}
        verb="Set the password"
        act={set('password')}
      />
      <Confirm
        label="Change the role…"
        isPlain
        question={`The new role of ${username} takes effect immediately.${own}`}
        more={<RoleField roles={USER_ROLES} initial={role ?? 'none'} />}
        verb="Change the role"
        act={set('role')}
      />
      <EditClaims user={user} onChange={onChange} />
      <Confirm
        label="Remove…"
        isPlain
        preview={previewRemoval}
        {...(hasTokens && { more: <RevokeTokensField /> })}
        question={own}
        verb="Remove the user"
        act={remove}
        isDestructive
      />
    </div>
  );
}

const RevokeTokensField = (): JSX.Element => (
  <label class="tick">
    <input type="checkbox" name="revoke" /> Revoke these tokens too
  </label>
);

const PasswordField = ({ isOptional = false }: { isOptional?: boolean }): JSX.Element => (
  <Input label="Password" name="password" type="password" autocomplete="new-password" required={!isOptional} />
);

export function RoleField({ roles, initial }: { roles: readonly (Role | 'none')[]; initial: string }): JSX.Element {
  const [chosen, choose] = useState(initial);
  const choices = roles.map((role) => [role, `${role}: ${PERMISSIONS[role]}`] as const);
  return <Select label="Role" name="role" choices={choices} value={chosen} onPick={choose} />;
}
