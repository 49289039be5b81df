import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { ChangeForm, fieldValue } from '../components/change-form.js';
import { Confirm } from '../components/confirm-button.js';
import { get, post, remove } from '../data/api-client.js';
import type { Done, Role, User, Users as UsersAnswer } from '../data/api-types.js';
import { login, ROLES } from '../data/login.js';
import { usePolling } from '../data/use-polling.js';

const PERMISSIONS: Readonly<Record<Role | 'none', string>> = {
  none: 'MQTT only',
  view: 'sees no payloads',
  read: 'sees payloads, changes nothing',
  operate: 'publishes, disconnects, bans',
  admin: 'everything',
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
      throw new RangeError(`${name} exists already, and was not changed. Use "Set a password…" in that row.`);
    return await change(post<Done>('/users', { name, password: form.get('password'), role: form.get('role') }));
  };
  return (
    <>
      <p>People and devices that log in with a password. The role says what they may do in this dashboard.</p>
      {error && <p class="lost-t">{error}</p>}
      <table class="stack users">
        <thead>
          <tr>
            <th scope="col">User</th>
            <th scope="col">Role here</th>
            <th scope="col">
              <span class="unseen">Change</span>
            </th>
          </tr>
        </thead>
        <tbody>
          {data?.items.map((user) => (
            <UserRow key={user.name} user={user} change={change} />
          ))}
        </tbody>
      </table>
      {data?.items.length === 0 && <p class="dim">No user yet.</p>}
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
  const own = name === login.value?.name ? ' This is your own name: without the role admin you cannot undo it.' : '';
  return (
    <tr>
      <td>
        <b>
          <bdi>{name}</bdi>
        </b>
      </td>
      <td data-t="Role here">{role ?? 'none'}</td>
      <td>
        <div class="row">
          <Confirm
            label="Set a password…"
            isPlain
            question={`${name} gets another password. The role stays.`}
            more={<PasswordField />}
            verb="Set the password"
            act={set('password')}
          />
          <Confirm
            label="Change the role…"
            isPlain
            question={`${name} gets another role, at once.${own}`}
            more={<RoleField first={role ?? 'none'} />}
            verb="Change the role"
            act={set('role')}
          />
          <Confirm
            label="Remove…"
            isPlain
            question={`${name} cannot log in any more. Clients that are connected as ${name} are disconnected.`}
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
