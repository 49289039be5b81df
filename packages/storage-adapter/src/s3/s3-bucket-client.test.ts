import { once } from 'node:events';
import { createServer } from 'node:http';
import { expect, it, jest } from '@jest/globals';
import { S3Bucket } from './s3-bucket-client.js';
import { resolveS3StorageOptions } from './s3-options.js';

const credentials = { accessKeyId: 'test', secretAccessKey: 'test' };

// The SDK warns only for its first client, so this test is the first.
it('lets the SDK tell users of Node 20 that its updates need Node 22', async () => {
  using emitWarning = jest.spyOn(process, 'emitWarning').mockImplementation(() => {});
  const options = resolveS3StorageOptions({ bucket: 'orders', endpoint: 'http://127.0.0.1', credentials });
  (await S3Bucket.load(options)).close();
  const isSupported = Number.parseInt(process.versions.node, 10) >= 22;
  expect(emitWarning.mock.calls).toEqual(isSupported ? [] : [[expect.stringContaining('NodeVersionSupportWarning')]]);
});

it.each([
  [[409], 'UNAVAILABLE', 'later'],
  [[500, 409], 'UNAVAILABLE', 'unknown'],
  [[403], 'ENGINE_UNFIT', 'never'],
  [[500, 403], 'ENGINE_UNFIT', 'unknown'],
])('a write whose attempts get the statuses %j fails with %s, next: %s', async (statuses, code, next) => {
  await using server = createServer((request, response) => {
    request.resume().on('end', () => response.writeHead(statuses.shift() ?? 200).end());
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const endpoint = `http://127.0.0.1:${Object(server.address()).port}`;
  const bucket = await S3Bucket.load(resolveS3StorageOptions({ bucket: 'orders', endpoint, credentials }));
  const written = bucket.putIfAbsent('a', Buffer.from('1')).finally(() => bucket.close());
  await expect(written).rejects.toMatchObject({ code, next });
});
