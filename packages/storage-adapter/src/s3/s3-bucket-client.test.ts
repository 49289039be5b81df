import { once } from 'node:events';
import { createServer } from 'node:http';
import { expect, it } from '@jest/globals';
import { S3Bucket } from './s3-bucket-client.js';
import { resolveS3StorageOptions } from './s3-options.js';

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
  const credentials = { accessKeyId: 'test', secretAccessKey: 'test' };
  const bucket = await S3Bucket.load(resolveS3StorageOptions({ bucket: 'orders', endpoint, credentials }));
  const written = bucket.putIfAbsent('a', Buffer.from('1')).finally(() => bucket.close());
  await expect(written).rejects.toMatchObject({ code, next });
});
