// A standalone broker is a cluster of one, so the tests of a single broker must also pass beside two idle peers
// (test/support/peers). The stage `packages` runs them a second time that way; by hand:
//
//   node ../../scripts/jest.mjs --config jest.peers.config.mjs wills
//
// A test or a group opts out with `[alone: the reason]` in its name, a file with a comment line of that form.
import { readdirSync, readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import pool from '../../scripts/jest.pool.config.mjs';

const USES_FIXTURE = /\b(TestBroker\.start|useEngine|new EngineFixture)\(/;
const OPTS_OUT = /^\/\/ \[alone: .+\]$/m;
/** These test transports, authentication and logging, where a peer changes no code path. */
const BEFORE_ROUTING = [
  'access/access',
  'access/acl-change-preview',
  'access/authentication-failures',
  'access/enhanced-auth',
  'access/http-authorizer',
  'api/short-forms',
  'diagnostics/client-log',
  'limits/attacks',
  'network/application-transports',
  'network/listeners',
  'network/liveness',
  'protocol/protocol-checks',
].map((name) => `test/${name}.test.ts`);

export const paths = ['src', 'test']
  .flatMap((part) => readdirSync(new URL(part, import.meta.url), { recursive: true }).map((name) => `${part}/${name}`))
  .filter((path) => !BEFORE_ROUTING.includes(path))
  .filter((path) => {
    const source = path.endsWith('.test.ts') ? readFileSync(new URL(path, import.meta.url), 'utf8') : '';
    // The files in printed/ are examples of the manual, which cannot carry an opt-out.
    return !path.includes('printed') && USES_FIXTURE.test(source) && !OPTS_OUT.test(source);
  });

process.env.BESIDE_PEERS = 'yes';

export default {
  ...pool,
  displayName: 'beside peers',
  testMatch: paths.map((path) => `<rootDir>/${path}`),
  testNamePattern: '^(?!.*\\[alone: )',
  setupFilesAfterEnv: [fileURLToPath(new URL('test/support/peers/setup.ts', import.meta.url))],
};
