// Jest loads ES modules only if Node has --experimental-vm-modules. `npx jest` and editors do not pass that flag, so
// their command is run again with it.
import { spawnSync } from 'node:child_process';
import vm from 'node:vm';

export const ESM_FLAGS = ['--experimental-vm-modules', '--disable-warning=ExperimentalWarning'];

export default function requireEsm() {
  if (vm.SourceTextModule !== undefined) return;
  const { status } = spawnSync(process.execPath, [...ESM_FLAGS, ...process.argv.slice(1)], { stdio: 'inherit' });
  process.exit(status ?? 1);
}
