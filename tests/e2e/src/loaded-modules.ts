// Checks what the installed entry points load. Import time follows from that, and is measured in benches/.

import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, it } from '@jest/globals';

interface Loaded {
  /** The package of each loaded file. */
  readonly packages: readonly string[];
  /** Modules of Node, such as `http2`. */
  readonly builtins: readonly string[];
}

async function loadedBy(entry: string, cwd: string): Promise<Loaded> {
  const program = `
    import { Session } from 'node:inspector';
    await import('${entry}');
    const builtins = process.moduleLoadList.map((line) => line.replace('NativeModule ', ''));
    const [session, files] = [new Session(), []];
    session.connect();
    session.on('Debugger.scriptParsed', ({ params }) => files.push(params.url));
    session.post('Debugger.enable'); // reports the scripts that are already loaded
    console.log(JSON.stringify({ files, builtins }));`;
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '--eval', program], { cwd });
  const { files, builtins }: { files: string[]; builtins: string[] } = JSON.parse(stdout);
  return { packages: files.flatMap((url) => /.*node_modules\/((@[^/]+\/)?[^/]+)/.exec(url)?.[1] ?? []), builtins };
}

const FETCH = 'internal/deps/undici/undici';
/** These are loaded by the call that needs them. */
const ON_DEMAND = ['level', 'memory-level', 'jose', FETCH];
/** Where gRPC is bundled, `http2` shows that it was loaded. */
const GRPC = ['@grpc/grpc-js', 'http2'];

/** `installed` returns a directory with the package `robustmq`, or with the separate packages of `@robustmq`. */
export function testLoadedModules(prefix: 'robustmq' | '@robustmq', installed: () => string): void {
  it.each([
    { entry: 'storage-adapter', filesMax: 15, unused: [...GRPC, 'tls', 'dns'] },
    { entry: 'meta-raft/memory', filesMax: 15, unused: [...GRPC, 'tls', '@robustmq/wal'] },
    { entry: 'meta-raft/client', filesMax: 30, unused: ['@robustmq/wal'] },
    { entry: 'meta-raft', filesMax: 40, unused: [] },
    { entry: 'journal-engine/client', filesMax: 45, unused: [] },
    { entry: 'journal-engine', filesMax: 50, unused: [] },
    {
      entry: 'mqtt-broker/client',
      filesMax: 30,
      unused: [...GRPC, 'http', '@robustmq/meta-raft', '@robustmq/storage-adapter'],
    },
    { entry: 'mqtt-broker', filesMax: 70, unused: GRPC },
  ])('$entry loads few files, and nothing that it does not use', async ({ entry, filesMax, unused }) => {
    const { packages, builtins } = await loadedBy(`${prefix}/${entry}`, installed());
    const loaded = new Set([...packages, ...builtins]);
    expect([...ON_DEMAND, ...unused].filter((name) => loaded.has(name))).toEqual([]);
    const ownFiles = packages.filter((name) => name.startsWith(prefix)).length;
    expect(ownFiles).toBeGreaterThan(0);
    expect(ownFiles).toBeLessThanOrEqual(filesMax);
  });

  it('entry points and packages share their classes', async () => {
    const program = `
      import assert from 'node:assert';
      import { MetaError } from '${prefix}/meta-raft';
      import { MetaError as ClientError } from '${prefix}/meta-raft/client';
      import { createMemoryMeta } from '${prefix}/meta-raft/memory';
      import { createBroker, MqttError } from '${prefix}/mqtt-broker';
      assert.equal(MetaError, ClientError);
      assert.throws(() => createMemoryMeta({ clock: 1 }), (error) => error.constructor === MetaError);
      assert.equal(Object.getPrototypeOf(MetaError), Object.getPrototypeOf(MqttError));
      await assert.rejects(createBroker({ auth: { jwt: { keyFile: 'key', algorithms: ['none'] } } }), MqttError);
      const broker = await createBroker();
      ${prefix === '@robustmq' ? "assert(broker.aedes instanceof (await import('aedes')).Aedes);" : ''}
      await broker.close();`;
    const node = promisify(execFile)(process.execPath, ['--input-type=module', '--eval', program], {
      cwd: installed(),
    });
    await expect(node).resolves.toMatchObject({ stdout: '' });
  });
}
