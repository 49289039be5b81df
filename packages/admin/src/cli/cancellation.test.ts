import { expect, it } from '@jest/globals';
import { cancellable } from './cancellation.js';

function interrupt(typed: string, run: () => Promise<string>): Promise<string> | undefined {
  const stop = new AbortController();
  const [command] = cancellable(stop.signal, [{ typed, about: '', args: {}, flags: {}, examples: [], run }]);
  const outcome = command?.run({});
  stop.abort();
  return outcome;
}

it('a waiting command ends at once, and says whether it may have changed something', async () => {
  const never = () => new Promise<string>(() => {});
  await expect(interrupt('users list', never)).rejects.toThrow('interrupted; nothing was changed');
  await expect(interrupt('nodes delete <node>', never)).rejects.toMatchObject({
    code: 'INTERRUPTED',
    message: expect.stringContaining('may still take effect'),
  });
});

it('a command that watches the signal itself is not abandoned', async () => {
  expect(await interrupt('subscribe <filter>', async () => 'cleaned up')).toBe('cleaned up');
});
