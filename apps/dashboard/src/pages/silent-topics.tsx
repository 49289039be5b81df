import type { JSX } from 'preact';
import { Confirm } from '../components/confirm-button.js';
import { Problems } from '../components/problem-banner.js';
import { Name } from '../components/truncated-name.js';
import { post } from '../data/api-client.js';
import type { SilentTopics as Answer, Done } from '../data/api-types.js';
import { hasRole } from '../data/login-state.js';
import { link } from '../data/router.js';
import { usePolling } from '../data/use-polling.js';
import { plural } from '../format.js';

const FORGET = { label: 'Forget…', verb: 'Forget', question: 'The alarm and the learned interval are deleted.' };

export function SilentTopics(): JSX.Element {
  const { data, error, refetch } = usePolling<Answer>('/silent', 3_000);
  const forget = async (filter: string) => (await post<Done>('/silent/forget', { filter }).finally(refetch)).say;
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
              {hasRole('operate') && <Confirm {...FORGET} isPlain act={() => forget(topic)} />}
            </div>
          ))}
        </section>
      ))}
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
