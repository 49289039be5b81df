import type { JSX } from 'preact';
import { type PublishOutcome, publishMessage } from '../data/publish-message.js';
import { link } from '../data/router.js';
import { Input } from './submit-form.js';
import { useResult } from './use-action-result.js';
import { useSubmit } from './use-submit.js';

interface PublishFormProps {
  readonly topic: string;
  readonly text: string;
  /** Called after a publish request has completed. */
  readonly onPublished?: () => void;
}

/** Publishes a message and lists the clients that received it. */
export function PublishForm({ topic, text, onPublished }: PublishFormProps): JSX.Element {
  const [result, setResult] = useResult<PublishOutcome>();
  // A retained message is deleted by a second submit of the unchanged form.
  const topicToConfirm = result && 'topicToConfirm' in result ? result.topicToConfirm : undefined;
  const publish = useSubmit(async (element) => {
    setResult(undefined);
    const form = new FormData(element);
    const message = {
      topic: String(form.get('topic')),
      payload: String(form.get('text')),
      qos: Number(form.get('qos')),
      retain: form.has('retain'),
    };
    const outcome = await publishMessage(message, topicToConfirm);
    setResult(outcome);
    if (!('topicToConfirm' in outcome)) onPublished?.();
  });
  return (
    <form class="form" onSubmit={publish} onInput={() => topicToConfirm && setResult(undefined)}>
      <Input label="Topic" name="topic" defaultValue={topic} dir="auto" spellcheck={false} required />
      <label>
        Message
        <textarea name="text" defaultValue={text} dir="auto" spellcheck={false} />
      </label>
      <div class="row">
        <label>
          QoS
          <select name="qos" class="narrow">
            <option>0</option>
            <option selected>1</option>
            <option>2</option>
          </select>
        </label>
        <label class="tick">
          <input type="checkbox" name="retain" /> Retain for future subscribers
        </label>
        <button type="submit" class="main push">
          {topicToConfirm ? 'Publish anyway' : 'Publish'}
        </button>
      </div>
      <div role="status">{result && <ResultView result={result} />}</div>
    </form>
  );
}

const CLASSES = { delivered: '', queued: 'wait', dropped: 'lost' } as const;

function ResultView({ result }: { result: PublishOutcome }): JSX.Element {
  if ('topicToConfirm' in result) return <p class="answer lost-t">{result.preview}</p>;
  if ('error' in result) return <p class="answer lost-t">{result.error}</p>;
  const { message, subscribers } = result.published;
  return (
    <div class="answer">
      <p>
        <b>{message}</b>
      </p>
      <ul>
        {subscribers.map(({ clientId, sharedSubscription, outcome, details: reason }) => (
          <li key={clientId ?? sharedSubscription}>
            <span class={`st ${CLASSES[outcome]}`}>{outcome}</span>
            {clientId === undefined ? (
              <bdi>{sharedSubscription}</bdi>
            ) : (
              <a href={link('clients', { id: clientId })}>
                <bdi>{clientId}</bdi>
              </a>
            )}
            <span class="dim">{reason}</span>
          </li>
        ))}
      </ul>
    </div>
  );
}
