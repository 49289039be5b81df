// A node and a client with the wrong secret are rejected with an explanation, and do not affect the cluster.

import { mkdtemp } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from '@jest/globals';
import { connectEtcd, connectMeta } from '@robustmq/meta-raft/client';
import { MetaCluster } from '../src/meta-cluster.js';

const SECRET = 'the secret of these nodes';
const WRONG = 'the secret of some others';

// [attack 46]
it('a node and a client are rejected with the wrong secret, and accepted with the right one', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'robustmq-strangers-'));
  const cluster = await MetaCluster.start({
    directory,
    set: { 'grpc.secret': SECRET, 'grpc.tls.from_secret': 'false' },
  });
  const client = connectMeta({ endpoints: cluster.endpoints, secret: SECRET });
  try {
    await client.put('before', Buffer.from('1'));
    await cluster.kill(3);
    const stranger = cluster.launch(3, { 'grpc.secret': WRONG });
    await stranger.waitFor((line) => /secret|authoriz|authenticat/i.test(JSON.stringify(line)));
    await client.put('meanwhile', Buffer.from('2'));
    expect(stranger.lines.some(({ msg }) => msg === 'ready')).toBe(false);

    for (const secret of [WRONG, undefined]) {
      const other = connectMeta({ endpoints: cluster.endpoints.slice(0, 2), ...(secret ? { secret } : {}) });
      await expect(other.put('never', Buffer.from('x'))).rejects.toMatchObject({ code: 'UNAUTHENTICATED' });
      await other.close();
    }

    // Authenticates like `etcdctl --user any:SECRET`.
    for (const [password, outcome] of [
      [SECRET, { key: 'before' }],
      [WRONG, { code: 'UNAUTHENTICATED' }],
    ] as const) {
      const stock = connectEtcd({ endpoints: cluster.endpoints.slice(0, 2), user: { name: 'any', password } });
      expect(await stock.get('before').catch((error: unknown) => error)).toMatchObject(outcome);
      await stock.close();
    }

    await cluster.kill(3);
    await cluster.start(3);
    const third = connectMeta({ endpoints: [cluster.endpoint(3)], secret: SECRET });
    expect((await third.range({ prefix: '' })).kvs.map(({ key }) => key)).toEqual(
      expect.arrayContaining(['before', 'meanwhile']),
    );
    expect(await third.get('never')).toBeUndefined();
    await third.close();
  } finally {
    await client.close();
    await cluster.close();
  }
}, 60_000);
