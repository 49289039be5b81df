import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { MessageDeduplicator } from '../../cluster/message-deduplicator.js';
import { OutgoingMessage } from '../../protocol/outgoing-message.js';
import { AckLatency } from './ack-latency.js';
import { PendingPublish } from './pending-publish.js';
import { PublishAckTracker } from './publish-ack-tracker.js';

function appending() {
  const outcomes: unknown[] = [];
  const waiter = {
    resolve: () => void outcomes.push('success'),
    reject: (error: unknown) => void outcomes.push(error),
  };
  const content = { topicName: 't', payload: Buffer.from('x'), qos: 1, retain: false, properties: undefined } as const;
  const message = new OutgoingMessage(
    { ...content, publisherId: '', publishedAtMs: 0, expiresAtMs: undefined },
    0,
    'own',
  );
  const publication = new PendingPublish(message, { waiter, mustFollow: true });
  const tracker = new PublishAckTracker(new MessageDeduplicator(), new AckLatency(new ManualClock()), () => undefined);
  publication.move('matched', 'admitted');
  publication.move('admitted', 'appending');
  tracker.begin(publication);
  return { publication, outcomes, end: () => tracker.end(publication) };
}

it('acknowledges a dispatched message when its last wait ends', () => {
  const { publication, outcomes, end } = appending();
  publication.move('appending', 'dispatched');
  end();
  expect([outcomes, publication.stage]).toEqual([['success'], 'acknowledged']);
});

it('never acknowledges success for a message whose append is pending', () => {
  const { outcomes, end } = appending();
  expect(end).toThrow(/only a dispatched message/);
  expect(outcomes).toEqual([]);
});

it('never acknowledges success for a refused message', () => {
  const { publication, outcomes, end } = appending();
  publication.move('appending', 'refused');
  expect(end).toThrow(/only a dispatched message/);
  expect(outcomes).toEqual([]);
});

it('a publication cannot leave a stage that it is not in', () => {
  expect(() => appending().publication.move('following', 'dispatched')).toThrow(/stages in order/);
});
