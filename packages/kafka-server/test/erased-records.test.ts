import { expect, it, jest } from '@jest/globals';
import { startMemoryServer } from './memory-server.js';

async function started() {
  const server = await startMemoryServer();
  await server.publish(['sensors/a'], 'SECRET');
  await server.publish(['sensors/b'], 'kept');
  return Object.assign(server, { erase: () => server.mqtt.running.admin.deleteMessages('sensors/a') });
}

const valuesOf = ({ records }: { records: { value: string | null }[] }) => records.map(({ value }) => value);

it('serves no cached page after an erasure', async () => {
  await using server = await started();
  expect(valuesOf(await server.connect().fetch(0))).toEqual(['SECRET', 'kept']);
  await server.erase();
  expect(valuesOf(await server.connect().fetch(0))).toEqual(['kept']);
});

it('neither sends nor caches the page of a read that an erasure has overtaken', async () => {
  await using server = await started();
  const { storage } = server.mqtt;
  const read = storage.read.bind(storage);
  jest.spyOn(storage, 'read').mockImplementationOnce(async (...args) => {
    const page = await read(...args);
    await server.erase();
    return page;
  });
  expect(valuesOf(await server.connect().fetch(0))).toEqual(['kept']);
});

it('does not send the records that a waiting Fetch had collected', async () => {
  await using server = await started();
  const fetched = server.connect().fetch(0, { minBytes: 1_000_000, maxWaitMs: 10_000 });
  await server.mqtt.clock.advanceAndSettle(1_000);
  await server.erase();
  await server.mqtt.clock.advanceAndSettle(10_000);
  expect(valuesOf(await fetched)).toEqual(['kept']);
});
