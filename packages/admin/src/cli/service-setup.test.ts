import { execFileSync } from 'node:child_process';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from '@jest/globals';
import { serviceSetup } from './service-setup.js';

const read = (name: string) => readFileSync(new URL(`../../../../packaging/debian/${name}`, import.meta.url), 'utf8');
const files = { unit: read('robustmq.service'), configuration: read('robust-server.toml'), setup: read('setup.sh') };
const setupAt = (path: string, target = path) => serviceSetup(files, { name: 'robust-server', path, target });

it.each([
  ['/usr/local/bin/robust-server', '/usr/local/bin/robust-server'],
  ['/opt/100% $& more/server', '"/opt/100%% $& more/server"'],
])('the unit runs %s, and names no other file of the Debian package', (path, quoted) => {
  const { unit, configuration, script, warnings } = setupAt(path);
  expect(unit).toContain(`\nExecStart=${quoted} start --config `);
  expect(unit).toContain(`\nExecReload=${quoted} reload --config `);
  for (const part of [unit, configuration, files.setup]) expect(script).toContain(part);
  expect(script).not.toMatch(/\/usr\/(bin|share|lib)\//);
  expect(warnings).toEqual([]);
});

it.each([
  ['/root/robust-server', undefined, '/root'],
  ['/usr/local/bin/meta-only', '/home/ann/robust-server', '/home'],
])('the script stops before any change if the unit would hide %s', (path, target, hidden) => {
  const { script, warnings } = setupAt(path, target);
  expect(warnings).toEqual([expect.stringContaining(`cannot run a program in ${hidden}.`)]);
  expect(script).toMatch(/^fail .the service cannot run.*^create_user$/ms);
});

it.each(["/opt/ann's/server", '/opt/a\nEOF\n/server'])('%j is refused, as systemd would', (path) => {
  expect(() => setupAt(path)).toThrow('systemd runs no program');
});

(process.platform === 'linux' ? it : it.skip)('the script keeps one copy of an edited unit', () => {
  const { unit, script } = setupAt('/usr/local/bin/robust-server');
  const [steps = ''] = /(?<=^unit=\S+\n).*^rm .*?$/ms.exec(script) ?? [];
  const cwd = mkdtempSync(join(tmpdir(), 'robustmq-unit-'));
  try {
    writeFileSync(join(cwd, 'a.service'), '# edited\n');
    execFileSync('sh', ['-ec', `unit=a.service\n${steps}\n${steps}`], { cwd });
    const contents = readdirSync(cwd).map((name) => [name, readFileSync(join(cwd, name), 'utf8')]);
    expect(Object.fromEntries(contents)).toEqual({ 'a.service': unit, 'a.service.~1~': '# edited\n' });
  } finally {
    rmSync(cwd, { recursive: true });
  }
});
