import type { JSX } from 'preact';
import { ChangeForm, fieldValue } from '../components/change-form.js';
import { Confirm } from '../components/confirm-button.js';
import { nowMs } from '../components/current-time.js';
import { post, remove } from '../data/api-client.js';
import type { Bans as BansAnswer, Done } from '../data/api-types.js';
import { usePolling } from '../data/use-polling.js';
import { clockTime } from '../format.js';

const HOUR_MS = 3_600_000;
const LENGTHS = [
  ['an hour', HOUR_MS],
  ['12 hours', 12 * HOUR_MS],
  ['a week', 168 * HOUR_MS],
  ['for good', 0],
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
      <p>Who may not connect. A ban disconnects at once, on every node.</p>
      {error && <p class="lost-t">{error}</p>}
      {items.length > 0 && (
        <table class="stack">
          <thead>
            <tr>
              <th scope="col">Who</th>
              <th scope="col">Until</th>
              <th scope="col">Reason</th>
              <th scope="col">
                <span class="unseen">Change</span>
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
                <td data-t="Until">{untilMs === undefined ? 'for good' : clockTime(untilMs, nowMs.value)}</td>
                <td data-t="Reason">{reason}</td>
                <td class="num">
                  <Confirm
                    label="Lift…"
                    isPlain
                    question={`The ${kind} ${value} may connect again.`}
                    verb="Lift the ban"
                    act={() => done(remove<Done>('/bans', { kind, value }))}
                  />
                </td>
              </tr>
            ))}
          </tbody>
        </table>
      )}
      {data && items.length === 0 && <p class="dim">Nobody is banned.</p>}
      <BanForm act={add} />
    </>
  );
}

function BanForm({ act }: { act: (form: FormData) => Promise<string> }): JSX.Element {
  return (
    <section>
      <h2>Ban somebody</h2>
      <ChangeForm verb="Ban" act={act}>
        <label>
          What
          <select name="kind">
            <option value="client">client id</option>
            <option value="user">user</option>
            <option value="address">address or network</option>
          </select>
        </label>
        <label>
          Which
          <input name="value" spellcheck={false} required />
        </label>
        <label>
          How long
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
