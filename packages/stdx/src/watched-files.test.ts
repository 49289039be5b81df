import { expect, it } from '@jest/globals';
import { ManualClock } from './clock.js';
import { nullLogger } from './logger.js';
import { WatchedFiles } from './watched-files.js';

it('polling keeps the last valid value, and reports a failure until it is repaired', async () => {
  const clock = new ManualClock();
  const errors: unknown[] = [];
  let text = '1';
  const files = await WatchedFiles.load({
    what: 'the number',
    read: async () => new Map([['number.json', Buffer.from(text)]]),
    parse: (contents): unknown => JSON.parse(String(contents.get('number.json'))),
    clock,
    logger: { ...nullLogger, error: (fields: unknown) => void errors.push(fields) },
  });
  files.watch();
  const after = async (written: string) => {
    text = written;
    await clock.advance(10_000);
    await new Promise((resolve) => setImmediate(resolve));
    return { value: files.value, failure: files.failure };
  };
  const failed = { value: 1, failure: expect.stringMatching(/^the number cannot be loaded.*JSON/) };
  expect([await after('{'), await after('{')]).toEqual([failed, failed]);
  expect(errors).toHaveLength(1);
  expect(await after('1')).toEqual({ value: 1, failure: undefined });
  expect(files.takeReloaded()).toEqual([]);
  expect(await after('2')).toEqual({ value: 2, failure: undefined });
  expect([files.takeReloaded(), files.takeReloaded()]).toEqual([['number.json'], []]);
  files.close();
  expect((await after('3')).value).toBe(2);
});
