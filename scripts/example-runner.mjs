// `npm run example NAME` in a package; a clone uses bootstrap.mjs. The self-contained archive has no npm, so this calls
// it only for an example that has further dependencies.
import { spawn, spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, readFileSync, symlinkSync } from 'node:fs';
import { constants } from 'node:os';
import { delimiter, dirname, join } from 'node:path';

const examples = join(import.meta.dirname, '../examples');
const name = process.argv[2];
const names = readdirSync(examples).filter((one) => existsSync(join(examples, one, 'package.json')));
if (!names.includes(name)) fail(64, `usage: npm run example NAME, where NAME is one of ${names.join(', ')}`);

const cwd = join(examples, name);
const modules = join(cwd, 'node_modules');
const PATH = [join(examples, '../bin'), dirname(process.execPath), process.env.PATH].join(delimiter);
const options = { cwd, env: { ...process.env, PATH }, stdio: 'inherit', shell: true };
const { dependencies, scripts } = JSON.parse(readFileSync(join(cwd, 'package.json'), 'utf8'));

try {
  mkdirSync(modules, { recursive: true });
  if (!existsSync(join(modules, 'robustmq'))) symlinkSync('../../..', join(modules, 'robustmq'), 'junction');
} catch (error) {
  fail(73, `${error.message}. Run a copy of the example instead, as ${join(examples, 'README.md')} describes.`);
}
const missing = Object.keys(dependencies).filter((one) => !existsSync(join(modules, one)));
const install = 'npm install --omit=dev --no-package-lock --no-audit --no-fund --loglevel=error';
if (missing.length > 0 && spawnSync(install, options).status !== 0)
  fail(69, `Cannot install ${missing.join(' and ')}: the example ${name} needs npm and access to its registry.`);

const isWindows = process.platform === 'win32';
const child = spawn(isWindows ? scripts.start.replace(/^exec /, '') : scripts.start, options);
// A terminal sends Ctrl-C to the child too, and the Windows console every signal.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'])
  process.on(signal, () => isWindows || (signal === 'SIGINT' && process.stdin.isTTY) || child.kill(signal));
child.on('exit', (code, signal) => process.exit(code ?? 128 + constants.signals[signal]));

function fail(code, message) {
  console.error(message);
  process.exit(code);
}
