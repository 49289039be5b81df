import { expect, it, jest } from '@jest/globals';

const crypto = process.getBuiltinModule('node:crypto');
jest.unstable_mockModule('node:crypto', () => ({ ...crypto, default: crypto, getFips: () => 1 }));
const { loadConfig } = await import('../src/config/load-config.js');
const { loadClusterTls } = await import('../src/tls/rpc-cluster-tls.js');
const { connectMeta } = await import('@robustmq/meta-raft/client');

const secret = 'a secret of this test alone';

it('in FIPS mode, derived certificates are refused with the settings that replace them', async () => {
  const { config } = loadConfig({ set: [`grpc.secret=${secret}`, 'grpc.tls.from_secret=true'] });
  await expect(loadClusterTls(config)).rejects.toMatchObject({
    code: 'CONFIG_INVALID',
    message: expect.stringMatching(/FIPS mode.*grpc\.tls\.cert/),
  });
  await expect(async () => connectMeta({ endpoints: ['127.0.0.1:1'], secret, tls: 'from-secret' })).rejects.toThrow(
    /FIPS mode.*\{ ca, cert, key \}/,
  );
});
