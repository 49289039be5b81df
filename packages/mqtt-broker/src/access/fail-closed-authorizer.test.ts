import { describe, expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import type { PublishPacket, SubscriptionRequest } from '../protocol/packets.js';
import { both, type ClientIdentity } from './authorizer.js';
import { FailClosedAuthorizer } from './fail-closed-authorizer.js';

const CLIENT: ClientIdentity = {
  clientId: 'c',
  username: undefined,
  version: 5,
  peer: { address: '127.0.0.1', port: 1 } as ClientIdentity['peer'], // a listener sets more fields
};
const REQUEST = { topicFilter: 'a/b', qos: 0 } as SubscriptionRequest; // only the fields that the check reads

describe('permission checks with a failing authorizer', () => {
  it('are undecided each time, and log at most twenty lines in ten seconds', async () => {
    const lines: string[] = [];
    const say = (_fields: object, message: string) => lines.push(message);
    const logger = { debug: say, info: say, warn: say, error: say };
    const clock = new ManualClock();
    const authorizer = {
      mayPublish: () => 'deny' as const,
      maySubscribe: () => {
        throw new TypeError('broken');
      },
    };
    const guard = new FailClosedAuthorizer({ authorizer, clock, logger: logger as never, timeoutMs: 1000 });
    for (let i = 0; i < 1000; i++) expect(guard.maySubscribe(CLIENT, REQUEST)).toBe('undecided');
    expect(lines).toHaveLength(20);

    await clock.advance(10_000);
    expect(guard.maySubscribe(CLIENT, REQUEST)).toBe('undecided');
    expect(lines.slice(20)).toEqual([
      expect.stringContaining('lines were suppressed'),
      expect.stringContaining('did not respond'),
    ]);
  });

  it.each([true, undefined, 'yes', { allow: true }, 'a thenable of yes'])('deny on %j, and log it', async (answer) => {
    const lines: string[] = [];
    const say = (_fields: object, message: string) => lines.push(message);
    const logger = { debug: say, info: say, warn: say, error: say };
    const given =
      answer === 'a thenable of yes' ? { then: (settle: (verdict: string) => void) => settle('yes') } : answer;
    const unknown = () => given as never; // possible in untyped JavaScript
    const authorizer = both(
      { mayPublish: () => 'allow', maySubscribe: unknown },
      { mayPublish: unknown, maySubscribe: unknown },
    );
    const guard = new FailClosedAuthorizer({
      authorizer,
      clock: new ManualClock(),
      logger: logger as never,
      timeoutMs: 1000,
    });
    expect(await guard.maySubscribe(CLIENT, REQUEST)).toBe('deny');
    // only the fields that the check reads
    expect(await guard.mayPublish(CLIENT, { topicName: 'a/b' } as PublishPacket)).toBe('deny');
    expect(lines).toEqual(Array(2).fill('the authorizer failed: access denied'));
  });
});
