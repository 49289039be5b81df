import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { Confirm, deletesData } from '../components/confirm-button.js';
import { type Column, DataTable } from '../components/data-table.js';
import { ErrorText, Warnings } from '../components/error-text.js';
import { ChangeForm, fieldValue, Input, Select } from '../components/submit-form.js';
import { change, dryRun } from '../data/api-client.js';
import type { Preview, Role, User, UserList } from '../data/api-types.js';
import { login, ROLES } from '../data/login-state.js';
import { useWholeList } from '../data/use-polling.js';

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
  const { data, error, refetch } = useWholeList<UserList>('/users');
  const [firstLogin, setFirstLogin] = useState<Preview>();
  const add = async (form: FormData): Promise<string | undefined> => {
    const user = { username: fieldValue(form, 'name'), password: form.get('password'), role: form.get('role') };
    // The first user ends anonymous access, so the operator sees the affected clients first.
    const preview = data?.items.length === 0 && !firstLogin ? await dryRun('POST', '/users', user) : undefined;
    setFirstLogin(preview && deletesData(preview) ? preview : undefined);
    if (preview && deletesData(preview)) return undefined;
    return change('POST', '/users', user).finally(refetch);
  };
  const columns: Column<User>[] = [
    { name: 'User', cell: ({ username }) => <b dir="auto">{username}</b> },
    { name: 'Dashboard role', cell: ({ role }) => role ?? 'none' },
    { cell: (user) => <UserActions user={user} onChange={refetch} /> },
  ];
  return (
    <>
      <p>Users and devices that authenticate with a password. The role determines their dashboard permissions.</p>
      <ErrorText error={error} />
      <DataTable class="stack users" columns={columns} items={data?.items ?? []} keyOf={({ username }) => username} />
      {data?.items.length === 0 && <p class="dim">No users yet.</p>}
      <section>
        <h2>Add a user</h2>
        <Warnings warnings={firstLogin?.warnings} />
        <ChangeForm verb={firstLogin ? 'Save and disconnect them' : 'Save'} act={add}>
          <Input label="Name" name="name" autocomplete="off" required />
          <PasswordField />
          <RoleField roles={USER_ROLES} initial="none" />
        </ChangeForm>
      </section>
    </>
  );
}

function UserActions({ user: { username, role }, onChange }: { user: User; onChange: () => void }): JSX.Element {
  const set = (field: 'password' | 'role') => (form: FormData) =>
    change('PUT', USER, { username, [field]: form.get(field) }).finally(onChange);
  const [hasTokens, setHasTokens] = useState(false);
  const previewRemoval = async (): Promise<Preview> => {
    const { warnings = [], ...preview } = await dryRun('DELETE', USER, { username });
    setHasTokens(warnings.some((warning) => REVOKE_ADVICE.test(warning)));
    return { ...preview, warnings: warnings.map((warning) => warning.replace(REVOKE_ADVICE, '')) };
  };
  const remove = (form: FormData) =>
    change('DELETE', USER, { username, ...(form.has('revoke') && { revokeTokens: true }) }).finally(onChange);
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

const PasswordField = (): JSX.Element => (
  <Input label="Password" name="password" type="password" autocomplete="new-password" required />
);

export function RoleField({ roles, initial }: { roles: readonly (Role | 'none')[]; initial: string }): JSX.Element {
  const [chosen, choose] = useState(initial);
  const choices = roles.map((role) => [role, `${role}: ${PERMISSIONS[role]}`] as const);
  return <Select label="Role" name="role" choices={choices} value={chosen} onPick={choose} />;
}
