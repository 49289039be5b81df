import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { Confirm } from '../components/confirm-button.js';
import { ChangeForm, fieldValue } from '../components/submit-form.js';
import { get, post, remove } from '../data/api-client.js';
import type { Done, Role, User, Users as UsersAnswer } from '../data/api-types.js';
import { login, ROLES } from '../data/login-state.js';
import { usePolling } from '../data/use-polling.js';

const PERMISSIONS: Readonly<Record<Role | 'none', string>> = {
  none: 'MQTT only',
  view: 'view without payloads',
  read: 'view with payloads',
  operate: 'publish, disconnect, ban',
  admin: 'full access',
};

/** Awaits a change request, and resolves to the server's result message. */
type Change = (work: Promise<Done>) => Promise<string>;

export function Users(): JSX.Element {
  const { data, error, refetch } = usePolling<UsersAnswer>('/users');
  const change: Change = async (work) => {
    const { say } = await work;
    refetch();
    return say;
  };
  const add = async (form: FormData): Promise<string> => {
    const name = fieldValue(form, 'name');
    const { items } = await get<UsersAnswer>('/users');
    if (items.some((user) => user.name === name))
      throw new RangeError(`${name} already exists and was not changed. Use "Set a password…" in that row.`);
    return await change(post<Done>('/users', { name, password: form.get('password'), role: form.get('role') }));
  };
  return (
    <>
      <p>Users and devices that authenticate with a password. The role determines their dashboard permissions.</p>
      {error && <p class="lost-t">{error}</p>}
      <table class="stack users">
        <thead>
          <tr>
            <th scope="col">User</th>
            <th scope="col">Dashboard role</th>
            <th scope="col">
              <span class="unseen">Actions</span>
            </th>
          </tr>
        </thead>
        <tbody>
          {data?.items.map((user) => (
            <UserRow key={user.name} user={user} change={change} />
          ))}
        </tbody>
      </table>
      {data?.items.length === 0 && <p class="dim">No users yet.</p>}
      <section>
        <h2>Add a user</h2>
        <ChangeForm verb="Save" act={add}>
          <label>
            Name
            <input name="name" autocomplete="off" required />
          </label>
          <PasswordField />
          <RoleField first="none" />
        </ChangeForm>
      </section>
    </>
  );
}

function UserRow({ user: { name, role }, change }: { user: User; change: Change }): JSX.Element {
  const set = (field: 'password' | 'role') => (form: FormData) =>
    change(post<Done>('/users', { name, [field]: form.get(field) }));
  const own =
    name === login.value?.name ? ' This is your own account. Without the admin role, you cannot undo the change.' : '';
  return (
    <tr>
      <td>
        <b>
          <bdi>{name}</bdi>
        </b>
      </td>
      <td data-t="Dashboard role">{role ?? 'none'}</td>
      <td>
        <div class="row">
          <Confirm
            label="Set a password…"
            isPlain
            question={`Set a new password for ${name}. The role does not change.`}
            more={<PasswordField />}
            verb="Set the password"
            act={set('password')}
          />
          <Confirm
            label="Change the role…"
            isPlain
            question={`The new role of ${name} takes effect immediately.${own}`}
            more={<RoleField first={role ?? 'none'} />}
            verb="Change the role"
            act={set('role')}
          />
          <Confirm
            label="Remove…"
            isPlain
            question={`${name} will be unable to log in. Clients that are connected as ${name} will be disconnected.`}
            verb="Remove the user"
            act={() => change(remove<Done>('/users', { name }))}
            isDestructive
          />
        </div>
      </td>
    </tr>
  );
}

const PasswordField = (): JSX.Element => (
  <label>
    Password
    <input name="password" type="password" autocomplete="new-password" required />
  </label>
);

function RoleField({ first }: { first: string }): JSX.Element {
  const [chosen, choose] = useState(first);
  return (
    <label>
      Role
      <select name="role" value={chosen} onChange={({ currentTarget }) => choose(currentTarget.value)}>
        {(['none', ...ROLES] as const).map((one) => (
          <option key={one} value={one}>
            {one}: {PERMISSIONS[one]}
          </option>
        ))}
      </select>
    </label>
  );
}
