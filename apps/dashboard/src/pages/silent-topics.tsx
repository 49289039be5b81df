import type { JSX } from 'preact';
import { Confirm } from '../components/confirm-button.js';
import { Problems } from '../components/problem-banner.js';
import { Name } from '../components/truncated-name.js';
import { post } from '../data/api-client.js';
import type { SilentTopics as Answer, Done } from '../data/api-types.js';
import { hasRole } from '../data/login-state.js';
import { link } from '../data/router.js';
import { usePolling } from '../data/use-polling.js';
import { plural, truncateMiddle } from '../format.js';

const FORGET = {
  label: 'Forget…',
  verb: 'Forget',
  question:
    'The alarm is cleared, and the topic is not watched until you resume it. A topic with a configured limit is watched again from its next message.',
};
const RESUME = { label: 'Resume…', verb: 'Resume', question: 'Its limit is learned again from its next messages.' };

function useSilentTopics() {
  const { data, error, refetch } = usePolling<Answer>('/silent', 3_000);
  const button = (action: 'forget' | 'resume', filter: string): JSX.Element | false => {
    const act = async () => (await post<Done>(`/silent/${action}`, { filter }).finally(refetch)).say;
    return hasRole('operate') && <Confirm {...(action === 'forget' ? FORGET : RESUME)} isPlain act={act} />;
  };
  return { data, error, button };
}

/** The alarm or dismissal of a topic, or the number of silent topics in a branch. */
export function TopicSilence({ name }: { name: string }): JSX.Element | null {
  const { data, button } = useSilentTopics();
  const rows = data?.items.flatMap(({ clientId, topics }) => topics.map((row) => ({ ...row, clientId }))) ?? [];
  const own = rows.find(({ topic }) => topic === name);
  const below = rows.filter(({ topic }) => topic.startsWith(`${name}/`)).length;
  const isDismissed = data?.dismissed?.includes(name);
  if (own === undefined && !isDismissed && below === 0) return null;
  return (
    <div class="silence of-topic">
      {own && (
        <section aria-label="Alarm">
          <div class="row">
            <div>
              <p class="st lost lost-t">This topic has been {own.say}</p>
              <p>
                Last published {new Date(own.lastPublishedAtMs).toLocaleString()} by{' '}
                {own.clientId === '' ? (
                  'the HTTP API or a plug-in'
                ) : (
                  <a href={link('clients', { id: own.clientId })}>
                    <bdi>{truncateMiddle(own.clientId, 100)}</bdi>
                  </a>
                )}
              </p>
            </div>
            {button('forget', name)}
          </div>
        </section>
      )}
      {isDismissed && (
        <section>
          <div class="row">
            <div>This topic was forgotten, so it raises no alarm when it stops.</div>
            {button('resume', name)}
          </div>
        </section>
      )}
      {below > 0 && (
        <p class="st lost">
          <a href={link('watch')}>{plural(below, 'silent topic')} in this branch</a>
        </p>
      )}
    </div>
  );
}

export function SilentTopics(): JSX.Element {
  const { data, error, button } = useSilentTopics();
  const missing = (data?.missing ?? []).map(({ node, reason }) => `Node ${node} did not respond: ${reason}`);
  return (
    <div class="silence">
      <Problems />
      <h1>{data?.say ?? 'Silent topics'}</h1>
      <p class="dim">
        A topic is silent after twice its longest gap of the last seven days, or after the time set in{' '}
        <code>mqtt.topics.watch</code>. A bridge can forward the alarms with <code>out = ["$silent/#"]</code>.
      </p>
      {error && <p class="lost-t">{error}</p>}
      {data?.items.map(({ clientId, topicCount, topics }) => (
        <section key={topics[0]?.topic}>
          <div class="title">
            <h2>{clientId === '' ? 'The HTTP API or a plug-in' : nameLink(clientId, 'clients', { id: clientId })}</h2>
            <span class="st lost lost-t">{plural(topicCount, 'silent topic')}</span>
          </div>
          {topics.map(({ topic, say }) => (
            <div key={topic} class="row">
              <b>{nameLink(topic, 'topics', { name: topic })}</b>
              <span>{say}</span>
              {button('forget', topic)}
            </div>
          ))}
        </section>
      ))}
      {data?.dismissed?.[0] !== undefined && (
        <section>
          <div class="title">
            <h2>Forgotten topics</h2>
            <span class="dim">not watched</span>
          </div>
          {data.dismissed.map((topic) => (
            <div key={topic} class="row">
              <b>{nameLink(topic, 'topics', { name: topic })}</b>
              {button('resume', topic)}
            </div>
          ))}
        </section>
      )}
      {[...missing, ...(data?.notes ?? [])].map((note) => (
        <p key={note} class="after">
          {note}
        </p>
      ))}
    </div>
  );
}

const nameLink = (name: string, ...target: Parameters<typeof link>): JSX.Element => (
  <a href={link(...target)}>
    <Name text={name} />
  </a>
);
