import type { JSX } from 'preact';
import { Confirm } from '../components/confirm-button.js';
import { change, dryRun } from '../data/api-client.js';
import type { Bridge } from '../data/api-types.js';
import { hasRole } from '../data/login-state.js';
import { link } from '../data/router.js';
import { formatInteger } from '../format.js';

/** The dead letters that wait for a resend, with the target's answer. */
export function WaitingDeadLetters({ bridge: { name, deadLetters } }: { bridge: Bridge }): JSX.Element {
  if (deadLetters === undefined) return <span class="dim">not counted</span>;
  const { count, hasMore, stream, firstOffset, lastCode, lastReason = lastCode } = deadLetters;
  if (count === 0) return <>none</>;
  const text = `${hasMore ? 'more than ' : ''}${formatInteger(count)} waiting`;
  const query = { name: stream, filter: `$refused/${name}/#`, offset: String(firstOffset ?? 0) };
  return (
    <div>
      <span class="st lost">{hasRole('read') ? <a href={link('streams', query)}>{text}</a> : text}</span>
      {lastReason !== undefined && (
        <div class="dim">
          <bdi>{lastReason}</bdi>
        </div>
      )}
    </div>
  );
}

export function BridgeActions({ bridge, onChange }: { bridge: Bridge; onChange: () => void }): JSX.Element {
  const { name, status, deadLetters, heldMessages = 0 } = bridge;
  const act = (action: string) => () => change('POST', `/bridges/{name}/${action}`, { name }).finally(onChange);
  const preview = (action: string) => () => dryRun('POST', `/bridges/{name}/${action}`, { name });
  return (
    <div class="row">
      {(status === 'retrying' || status === 'rejectedByTarget') && (
        <Confirm
          label="Retry now…"
          isPlain
          question={`${name} will try again without waiting for its next attempt.`}
          verb="Retry"
          act={act('retry')}
        />
      )}
      {heldMessages > 0 && (
        <Confirm label="Reject held messages…" isPlain preview={preview('reject')} verb="Reject" act={act('reject')} />
      )}
      {deadLetters?.count !== 0 && (
        <Confirm label="Resend dead letters…" isPlain preview={preview('resend')} verb="Resend" act={act('resend')} />
      )}
    </div>
  );
}
