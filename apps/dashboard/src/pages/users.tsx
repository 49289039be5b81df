import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { post, remove } from '../data/api.js';
import type { Done, User, Users as UsersAnswer } from '../data/contract.js';
import { useAnswer } from '../data/use-answer.js';
import { ChangeForm, typed } from '../pieces/change-form.js';
import { Confirm } from '../pieces/confirm.js';

const ROLES = ['none', 'view', 'operate', 'admin'] as const;

export function Users(): JSX.Element {
  const { answer, error, again } = useAnswer<UsersAnswer>('/users');
  const add = async (form: FormData): Promise<string> => {
    const user = { name: typed(form, 'name'), password: form.get('password') || undefined, role: form.get('role') };
    const { say } = await post<Done>('/users', user);
    again();
    return say;
  };
  return (
    <>
      <p>People and devices that log in with a password. The role says what they may do in this dashboard.</p>
      {error && <p class="lost-t">{error}</p>}
      <UserTable users={answer?.items ?? []} onChange={again} />
      {answer?.items.length === 0 && <p class="dim">No user yet.</p>}
      <section>
        <h2>Add a user, or set another password</h2>
        <ChangeForm verb="Save" act={add}>
          <label>
            Name
            <input name="name" autocomplete="off" required />
          </label>
          <label>
            Password
            <input name="password" type="password" autocomplete="new-password" required />
          </label>
          <label>
            Role
            <select name="role">
              {ROLES.map((role) => (
                <option key={role}>{role}</option>
              ))}
            </select>
          </label>
        </ChangeForm>
      </section>
    </>
  );
}

function UserTable({ users, onChange }: { users: readonly User[]; onChange: () => void }): JSX.Element {
  const change = async (work: Promise<Done>): Promise<string> => {
    const { say } = await work;
    onChange();
    return say;
  };
  const [failed, fail] = useState('');
  const setRole = (name: string, role: string): void => {
    fail('');
    change(post<Done>('/users', { name, role })).catch((error: Error) => fail(error.message));
  };
  return (
    <>
      <table class="stack">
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
          {users.map(({ name, role = 'none' }) => (
            <tr key={name}>
              <td>
                <b>
                  <bdi>{name}</bdi>
                </b>
              </td>
              <td data-t="Role here">
                <select
                  class="narrow"
                  aria-label={`Role of ${name}`}
                  value={role}
                  onChange={({ currentTarget }) => setRole(name, currentTarget.value)}
                >
                  {ROLES.map((one) => (
                    <option key={one}>{one}</option>
                  ))}
                </select>
              </td>
              <td class="num">
                <Confirm
                  label="Remove…"
                  isPlain
                  question={`${name} cannot log in any more. Clients that are connected as ${name} are disconnected.`}
                  verb="Remove the user"
                  act={() => change(remove<Done>('/users', { name }))}
                  isGrave
                />
              </td>
            </tr>
          ))}
        </tbody>
      </table>
      <p class="lost-t" role="status">
        {failed}
      </p>
    </>
  );
}
