// Measures the installed size and the import time of the libraries, and of packages that serve a similar purpose.

import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Samples } from './samples.js';
import { attempt, type BenchContext, interleave, type Report } from './section.js';

interface Installation {
  /** The arguments of `npm install`. `PATH/TO` is the directory that contains the packages in `dist`. */
  readonly packages: string;
  readonly entryPoints: readonly string[];
  readonly title?: string;
}

const ROWS = {
  size: { title: 'Installed, MB' },
  cpu: { title: 'Import, CPU ms' },
  elapsed: { title: 'Import, ms' },
};
const PROBE = `
  const [cpu, start] = [process.cpuUsage(), performance.now()];
  await import(process.argv[2]);
  const { user, system } = process.cpuUsage(cpu);
  const times = { cpu: (user + system) / 1000, elapsed: performance.now() - start };
  console.log(JSON.stringify(times));`;
const IMPORTS_PER_ROUND = 3;

export async function run({ scratch, rounds, quick }: BenchContext): Promise<Report> {
  execute('.', process.execPath, 'scripts/package.mjs', '--built', '--out', join(scratch, 'dist'));
  const installations: Installation[] = [
    library('meta-raft', '/client'),
    peer('etcd3', '1.1.2'),
    library('journal-engine', '/client'),
    peer('nats', '2.29.3'),
    library('storage-adapter'),
    peer('level', '10.0.0'),
    library('mqtt-broker'),
    { packages: 'PATH/TO/dist/robustmq-[0-9]*.tgz', entryPoints: ['robustmq'] },
    peer('aedes', '1.2.0'),
  ];
  const contenders = [];
  for (const { packages, entryPoints, title } of installations) {
    const project = await attempt(`npm install ${packages}`, async () => install(scratch, packages));
    if (project)
      contenders.push(...entryPoints.map((entry) => ({ ...project, entry, title: title ?? `\`${entry}\`` })));
  }
  const samples = new Samples(ROWS, rounds);
  for (const [{ directory, megabytes, entry, title }, round] of interleave(contenders, rounds))
    await attempt(title, async () => {
      const record = samples.recorder(title, round);
      record('size', megabytes);
      for (let pass = 0; pass < (quick ? 1 : IMPORTS_PER_ROUND); pass++) {
        const { cpu, elapsed } = JSON.parse(execute(directory, process.execPath, 'probe.mjs', entry));
        record('cpu', cpu);
        record('elapsed', elapsed);
      }
    });
  return { markdown: samples.byContender('Entry point') };
}

function library(name: string, ...subpaths: string[]): Installation {
  const packages = /^npm install (\S+)/m.exec(readFileSync(`packages/${name}/README.md`, 'utf8'))?.[1];
  if (packages === undefined) throw new Error(`the README of ${name} has no npm install command`);
  return { packages, entryPoints: ['', ...subpaths].map((subpath) => `@robustmq/${name}${subpath}`) };
}

function peer(name: string, version: string): Installation {
  return { packages: `${name}@${version}`, entryPoints: [name], title: `${name} ${version}` };
}

function install(scratch: string, packages: string): { directory: string; megabytes: number } {
  const directory = mkdtempSync(join(scratch, 'project-'));
  writeFileSync(join(directory, 'package.json'), '{}');
  writeFileSync(join(directory, 'probe.mjs'), PROBE);
  const flags = '--prefer-offline --ignore-scripts --no-audit --no-fund --loglevel=error';
  execute(directory, 'bash', '-c', `npm install ${flags} ${packages.replace('PATH/TO', '..')}`);
  return { directory, megabytes: Number.parseInt(execute(directory, 'du', '-sB1', 'node_modules'), 10) / 1e6 };
}

const execute = (cwd: string, program: string, ...args: string[]): string =>
  execFileSync(program, args, { cwd, encoding: 'utf8', timeout: 150_000 });
