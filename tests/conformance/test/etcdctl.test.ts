// Runs Debian's etcdctl against RobustMQ and against etcd. `.ci/run` installs both; without them this test is skipped
// with a notice.

import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { expect, it } from '@jest/globals';

const installed = ['etcd', 'etcdctl'].every((tool) => spawnSync(tool, ['--version']).error === undefined);
if (!installed) {
  process.stderr.write('skipped: etcd and etcdctl are not installed (apt-get install etcd-client etcd-server)\n');
}

(installed ? it : it.skip)(
  'etcdctl prints the same output for RobustMQ and for etcd',
  async () => {
    const script = fileURLToPath(new URL('../etcdctl.sh', import.meta.url));
    const child = spawn(script, { stdio: ['ignore', 'pipe', 'pipe'] });
    let printed = '';
    for (const stream of [child.stdout, child.stderr]) {
      stream.on('data', (chunk) => {
        printed += chunk;
      });
    }
    const [code] = await once(child, 'close');
    expect({ code, printed }).toEqual({ code: 0, printed });
    process.stderr.write(`etcdctl: ${printed.trim().split('\n').at(-1)}\n`);
  },
  400_000,
);
