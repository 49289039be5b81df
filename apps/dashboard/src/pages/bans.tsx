import type { JSX } from 'preact';
import { Confirm } from '../components/confirm-button.js';
import { nowMs } from '../components/current-time.js';
import { ErrorText } from '../components/error-text.js';
import { ChangeForm, fieldValue } from '../components/submit-form.js';
import { change } from '../data/api-client.js';
import type { BanList } from '../data/api-types.js';
import { useWholeList } from '../data/use-polling.js';
import { clockTime } from '../format.js';

const HOUR_SECONDS = 3600;
const LENGTHS = [
  ['1 hour', HOUR_SECONDS],
  ['12 hours', 12 * HOUR_SECONDS],
  ['1 week', 168 * HOUR_SECONDS],
  ['permanent', 0],
] as const;

export function Bans(): JSX.Element {
  const { data, error, refetch } = useWholeList<BanList>('/bans');
  const items = data?.items ?? [];
  const add = (form: FormData): Promise<string> => {
    const [kind, value, reason] = [form.get('kind'), fieldValue(form, 'value'), fieldValue(form, 'reason')];
    const durationSeconds = Number(form.get('duration')) || undefined;
    return change('POST', '/bans', { kind, value, reason, durationSeconds }).finally(refetch);
  };
  return (
    <>
      <p>Banned clients cannot connect. A ban disconnects matching clients immediately, on every node.</p>
      <ErrorText error={error} />
      {items.length > 0 && (
        <table class="stack">
          <thead>
            <tr>
              <th scope="col">Banned</th>
              <th scope="col">Expires</th>
              <th scope="col">Reason</th>
              <th scope="col">
                <span class="unseen">Actions</span>
              </th>
            </tr>
          </thead>
          <tbody>
            {items.map(({ kind, value, expiresAt, reason }) => (
              <tr key={`${kind} ${value}`}>
                <td>
                  {kind}{' '}
                  <b>
                    <bdi>{value}</bdi>
                  </b>
                </td>
                <td data-t="Expires">{expiresAt === undefined ? 'permanent' : clockTime(expiresAt, nowMs.value)}</td>
                <td data-t="Reason">{reason}</td>
                <td class="num">
                  <Confirm
                    label="Remove…"
                    isPlain
                    question={`The ${kind} ${value} will be able to connect again.`}
                    verb="Remove the ban"
                    act={() => change('DELETE', '/bans/{kind}/{value}', { kind, value }).finally(refetch)}
                  />
                </td>
              </tr>
            ))}
          </tbody>
        </table>
      )}
      {data && items.length === 0 && <p class="dim">No bans.</p>}
      <BanForm act={add} />
    </>
  );
}

function BanForm({ act }: { act: (form: FormData) => Promise<string> }): JSX.Element {
  return (
    <section>
      <h2>Add a ban</h2>
      <ChangeForm verb="Ban" act={act}>
        <label>
          Type
          <select name="kind">
            <option value="client">client id</option>
            <option value="user">user</option>
            <option value="address">address or network</option>
          </select>
        </label>
        <label>
          Value
          <input name="value" spellcheck={false} required />
        </label>
        <label>
          Duration
          <select name="duration">
            {LENGTHS.map(([text, seconds]) => (
              <option key={text} value={seconds}>
                {text}
              </option>
            ))}
          </select>
        </label>
        <label>
          Reason
          <input name="reason" />
        </label>
      </ChangeForm>
    </section>
  );
}
