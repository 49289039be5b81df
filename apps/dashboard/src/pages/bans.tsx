import type { JSX } from 'preact';
import { Confirm } from '../components/confirm-button.js';
import { nowMs } from '../components/current-time.js';
import { ChangeForm, fieldValue } from '../components/submit-form.js';
import { post, remove } from '../data/api-client.js';
import type { Bans as BansAnswer, Done } from '../data/api-types.js';
import { usePolling } from '../data/use-polling.js';
import { clockTime } from '../format.js';

const HOUR_MS = 3_600_000;
const LENGTHS = [
  ['1 hour', HOUR_MS],
  ['12 hours', 12 * HOUR_MS],
  ['1 week', 168 * HOUR_MS],
  ['permanent', 0],
] as const;

export function Bans(): JSX.Element {
  const { data, error, refetch } = usePolling<BansAnswer>('/bans');
  const items = data?.items ?? [];
  const done = async (work: Promise<Done>): Promise<string> => {
    const { say } = await work;
    refetch();
    return say;
  };
  const add = (form: FormData): Promise<string> => {
    const [kind, value, reason] = [form.get('kind'), fieldValue(form, 'value'), fieldValue(form, 'reason')];
    const forMs = Number(form.get('forMs'));
    return done(post<Done>('/bans', { kind, value, ...(reason && { reason }), ...(forMs > 0 && { forMs }) }));
  };
  return (
    <>
      <p>Banned clients cannot connect. A ban disconnects matching clients immediately, on every node.</p>
      {error && <p class="lost-t">{error}</p>}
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
            {items.map(({ kind, value, untilMs, reason }) => (
              <tr key={`${kind} ${value}`}>
                <td>
                  {kind}{' '}
                  <b>
                    <bdi>{value}</bdi>
                  </b>
                </td>
                <td data-t="Expires">{untilMs === undefined ? 'permanent' : clockTime(untilMs, nowMs.value)}</td>
                <td data-t="Reason">{reason}</td>
                <td class="num">
                  <Confirm
                    label="Remove…"
                    isPlain
                    question={`The ${kind} ${value} will be able to connect again.`}
                    verb="Remove the ban"
                    act={() => done(remove<Done>('/bans', { kind, value }))}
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
          <select name="forMs">
            {LENGTHS.map(([text, lengthMs]) => (
              <option key={text} value={lengthMs}>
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
