// Follows the manual of an unpacked archive, as a user who has no clone.

import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import fs from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it } from '@jest/globals';
import { RunningExample } from './example-project.js';
import { repositoryRoot } from './server-process.js';

/** `home` returns the unpacked directory. The tests create projects beside it. */
export function testUnpackedArchive(home: () => string): void {
  const environment = () => ({ PATH: process.env['PATH'] ?? '', HOME: dirname(home()), npm_config_offline: 'true' });
  const read = (page: string) => fs.readFile(join(home(), page), 'utf8');
  const linksIn = (text: string) => [...text.matchAll(/\]\(([^)#:\s]+)[#)]/g)].map(([, path = '']) => path);
  const blocksIn = (text: string, language: string) =>
    [...text.matchAll(new RegExp(`^\`\`\`${language}\n([^]*?)^\`\`\``, 'gm'))].map(([, block = '']) => block);

  async function shell(cwd: string, commands: string): Promise<string> {
    const script = commands.replaceAll(`PATH/TO/${basename(home())}`, `'${home()}'`);
    return (await promisify(execFile)('sh', ['-ec', script], { cwd, env: environment() })).stdout;
  }

  it('every link works, and only a link to a source file is replaced by its path', async () => {
    const pages = (await fs.readdir(home(), { recursive: true })).filter((file) => /^(?!lib\/).*\.md$/.test(file));
    expect(pages).toContain('examples/queue-workers/README.md');
    const deadEnds: string[] = [];
    for (const page of pages) {
      const text = await read(page);
      const original = await fs.readFile(join(repositoryRoot, page), 'utf8');
      for (const link of [...linksIn(text), ...linksIn(original)]) {
        const target = join(dirname(page), link);
        const isNamed = !/^examples|\.md$/.test(target) && text.includes(`\`${target}\` in the repository`);
        if (!isNamed && !existsSync(join(home(), target))) deadEnds.push(`${page}: ${link}`);
      }
    }
    expect(deadEnds).toEqual([]);
  });

  it.each([
    ['meta-raft', 'hello'],
    ['journal-engine', 'paid'],
    ['storage-adapter', '21.5'],
    ['mqtt-broker', 'sensors/1 21.5'],
  ])('the quick start of %s works in a new project', async (library, printed) => {
    const readme = await read(`packages/${library}/README.md`);
    const project = await fs.mkdtemp(join(dirname(home()), 'project-'));
    const program = blocksIn(readme, '[jt]s')[0]?.replace('port: 1883', 'port: 0');
    await fs.writeFile(join(project, 'package.json'), '{}');
    await fs.writeFile(join(project, 'program.mjs'), `${program}process.exit();`);
    expect(await shell(project, `${blocksIn(readme, 'sh')[0]}node program.mjs`)).toContain(printed);
  });

  it('a copy of an example runs', async () => {
    const commands = blocksIn(await read('examples/README.md'), 'sh').find((block) => block.includes('cp -r')) ?? '';
    const withoutPorts = commands.replace('leader-election', 'event-sourcing');
    expect(await shell(home(), withoutPorts)).toContain('balance after a restart: 10');
  });

  it('an example of a library runs in place, without npm', async () => {
    const runner = [join(home(), 'scripts/example-runner.mjs'), 'custom-driver'];
    const { stdout } = await promisify(execFile)(process.execPath, runner, { env: { PATH: '' } });
    expect(stdout).toBe(blocksIn(await read('examples/custom-driver/README.md'), 'text')[0]);
  });

  it('npm run example starts and stops an example of the server', async () => {
    const listeners = ['MQTT__LISTENERS__TCP', 'MQTT__LISTENERS__WS', 'HTTP', 'GRPC'];
    const ports = Object.fromEntries(listeners.map((name) => [`ROBUSTMQ_${name}__BIND`, '127.0.0.1:0']));
    await using example = new RunningExample(home(), '', { ...environment(), ...ports }, ['example', 'plugin']);
    await example.prints('listening: ');
    expect(await example.stop()).toBe(0);
  });
}
