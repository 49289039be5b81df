// Builds the archive that includes Node.
import { copyFileSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { create } from 'tar';
import { manifest, run } from '../run.mjs';
import { writeArtefact } from './artefact.mjs';

/** Writes the archive and its SBOM to `out`, and returns the archive's path. `preset` is xz's compression level. */
export async function writeSelfContained(out, platform, preset = 9) {
  const name = `robustmq-${manifest.version}-${platform}-self-contained`;
  const file = resolve(out, `${name}.tar`);
  const stage = mkdtempSync(join(tmpdir(), 'robustmq-archive-'));
  try {
    await writeArtefact(join(stage, name), { platform, withNode: true });
    copyFileSync(join(stage, name, 'sbom.cdx.json'), join(out, `${name}.cdx.json`));
    await create({ file, cwd: stage, portable: true }, [name]);
  } finally {
    rmSync(stage, { recursive: true, force: true });
  }
  // The filter for arm64 code would require xz 5.4 to unpack, which Debian 11 and Ubuntu 22.04 lack.
  const filters =
    platform === 'linux-x64' ? ['--x86', `--lzma2=preset=${preset}`] : [`--lzma2=preset=${preset},lc=2,lp=2`];
  run('xz', ['--force', ...filters, file]);
  return `${file}.xz`;
}
