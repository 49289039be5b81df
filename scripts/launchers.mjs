// Writes the launchers of a program from their templates, with the values that they share.
import { chmodSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { heapMib, VALUES } from './launcher-values.mjs';

export function writeLaunchers(app, { cachesCommands }) {
  const values = { ...VALUES, HEAP_MIB: String(heapMib).split('=> ')[1], APP: app };
  const targets = { 'launcher.mjs': `dist/${app}.launcher.mjs`, 'launcher.sh': `dist/bin/${app}` };
  if (cachesCommands) targets['launcher-command.mjs'] = `dist/${app}.command.mjs`;
  mkdirSync('dist/bin', { recursive: true });
  for (const [template, target] of Object.entries(targets)) {
    const text = readFileSync(new URL(template, import.meta.url), 'utf8');
    writeFileSync(
      target,
      text.replace(/__([A-Z_]+)__/g, (_, name) => values[name]),
    );
    if (text.startsWith('#!')) chmodSync(target, 0o755);
  }
}
