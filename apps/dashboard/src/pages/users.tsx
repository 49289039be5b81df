import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { Confirm } from '../components/confirm-button.js';
import { type Column, DataTable } from '../components/data-table.js';
import { ErrorText } from '../components/error-text.js';
import { describeEmptyPage, ListPages, ListSearch } from '../components/list-controls.js';
import { ChangeForm, fieldValue, Input, Select } from '../components/submit-form.js';
import type { Change } from '../components/use-change.js';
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
        <ChangeForm
          label="Add…"
          verb="Add the user"
          preview={(form) => dryRun('POST', '/users', userIn(form))}
          act={(form) => change('POST', '/users', userIn(form)).finally(refetch)}
        >
          <Input label="Name" name="name" autocomplete="off" required />
          <PasswordField isOptional />
          <RoleField roles={USER_ROLES} initial="none" />
          <ClaimsField initial={{}} />
        </ChangeForm>
      </section>
    </>
  );
}

function userIn(form: FormData): object {
  const claims = claimsIn(form);
  return {
    username: fieldValue(form, 'name'),
    password: form.get('password') || undefined,
    role: form.get('role'),
    ...(Object.keys(claims).length > 0 && { claims }),
  };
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

function UserActions({ user, onChange }: { user: User; onChange: () => void }): JSX.Element {
  const { username, role, claims, revision } = user;
  // A request is refused if the user has changed elsewhere. The table must then show that change.
  const setting = (read: (form: FormData) => object): Change => ({
    preview: (form) => dryRun('PUT', USER, { username, ...read(form) }, { revision }).finally(onChange),
    act: (form, preview) =>
      change('PUT', USER, { username, ...read(form), ...preview?.confirmWith }, { revision }).finally(onChange),
  });
  const previewRemoval = async (): Promise<Preview & { readonly hasTokens: boolean }> => {
    const { warnings = [], ...preview } = await dryRun('DELETE', USER, { username }, { revision }).finally(onChange);
    const hasTokens = warnings.some((warning) => REVOKE_ADVICE.test(warning));
    return { ...preview, hasTokens, warnings: warnings.map((warning) => warning.replace(REVOKE_ADVICE, '')) };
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
        fields={<PasswordField />}
        verb="Set the password"
        {...setting((form) => ({ password: form.get('password') }))}
      />
      <Confirm
        label="Change the role…"
        isPlain
        question={`${username} has ${role ? `the role ${role}` : 'no role'}. A new role takes effect immediately.${own}`}
        fields={<RoleField roles={USER_ROLES} initial={role ?? 'none'} />}
        verb="Change the role"
        {...setting((form) => ({ role: form.get('role') }))}
      />
      <Confirm
        label="Change the claims…"
        isPlain
        question={`The claims of ${username}: ${linesOf(claims).join(', ') || 'none'}.`}
        fields={<ClaimsField initial={claims} />}
        verb="Change the claims"
        {...setting((form) => ({ claims: claimsIn(form) }))}
      />
      <Confirm
        label="Remove…"
        isPlain
        preview={previewRemoval}
        details={({ hasTokens }) => (hasTokens ? <RevokeTokensField /> : null)}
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
