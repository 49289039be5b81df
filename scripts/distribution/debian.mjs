// Builds the Debian package: the artefact in /usr/lib/robustmq, with Node 24 and the clients of the storage backends,
// and the files of packaging/debian.
import { execFileSync } from 'node:child_process';
import {
  chmodSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { manifest, root } from '../run.mjs';
import { writeArtefact } from './artefact.mjs';
import { THIS_PLATFORM as PLATFORM } from './bundled-runtime.mjs';

const SOURCE = join(root, 'packaging/debian');
const ARCHITECTURES = { 'linux-x64': 'amd64', 'linux-arm64': 'arm64' };
/** Files of packaging/debian, by the directory in which they are installed. */
const FILES = {
  DEBIAN: ['postinst', 'prerm', 'postrm'],
  'usr/lib/systemd/system': ['robustmq.service', 'robustmq-backup.service', 'robustmq-backup.timer'],
  'usr/share/robustmq': ['robust-server.toml'],
  'usr/share/doc/robustmq': ['copyright'],
};

const sourceOf = (file) => readFileSync(join(SOURCE, file), 'utf8');

export const canBuildDeb = () => PLATFORM in ARCHITECTURES && existsSync('/usr/bin/dpkg-deb');

/** Writes the package and its SBOM to `out`, and returns the package's path. `compression` is dpkg-deb's -Z. */
export async function writeDeb(out, compression) {
  if (!canBuildDeb()) throw new Error('A Debian package is built on Linux (x64 or arm64), with dpkg-deb installed.');
  const version = manifest.version.replace('-', '~'); // 1.0.0~rc.1 sorts before 1.0.0
  const name = `robustmq_${version}_${ARCHITECTURES[PLATFORM]}`;
  const stage = mkdtempSync(join(tmpdir(), 'robustmq-deb-'));
  try {
    const home = join(stage, 'usr/lib/robustmq');
    await writeArtefact(home, { platform: PLATFORM, withNode: true });
    rmSync(join(home, 'LICENSE'));
    writeSystemFiles(stage);
    writeControlFiles(stage, version);
    const deb = join(out, `${name}.deb`);
    execFileSync('dpkg-deb', ['--root-owner-group', `-Z${compression}`, '--build', stage, deb]);
    copyFileSync(join(home, 'sbom.cdx.json'), join(out, `${name}.cdx.json`));
    return deb;
  } finally {
    rmSync(stage, { recursive: true, force: true });
  }
}

function writeSystemFiles(stage) {
  const pathOf = (path) => {
    mkdirSync(dirname(join(stage, path)), { recursive: true });
    return join(stage, path);
  };
  for (const [folder, files] of Object.entries(FILES))
    for (const file of files) copyFileSync(join(SOURCE, file), pathOf(`${folder}/${file}`));
  copyFileSync(join(SOURCE, 'lintian-overrides'), pathOf('usr/share/lintian/overrides/robustmq'));
  for (const command of readdirSync(join(stage, 'usr/lib/robustmq/bin')))
    symlinkSync(`../lib/robustmq/bin/${command}`, pathOf(`usr/bin/${command}`));
  for (const document of ['README.md', 'CHANGELOG.md', 'THIRD-PARTY-NOTICES.txt', 'docs', 'examples', 'packaging'])
    symlinkSync(`../../../lib/robustmq/${document}`, pathOf(`usr/share/doc/robustmq/${document}`));
}

function writeControlFiles(stage, version) {
  const shell = (command) => execFileSync('sh', ['-ec', command], { cwd: stage, encoding: 'utf8' });
  const control = sourceOf('control')
    .replace('@VERSION@', version)
    .replace('@ARCHITECTURE@', ARCHITECTURES[PLATFORM])
    .replace('@SIZE@', shell('du -sk usr | cut -f1').trim());
  writeFileSync(join(stage, 'DEBIAN/control'), control);
  const postinst = sourceOf('postinst').replace('@SETUP@\n', () => sourceOf('setup.sh'));
  writeFileSync(join(stage, 'DEBIAN/postinst'), postinst);
  const signature = `${/^Maintainer: (.*)/m.exec(control)[1]}  ${new Date().toUTCString().replace('GMT', '+0000')}`;
  const changelog = `robustmq (${version}) stable; urgency=medium\n\n  * See CHANGELOG.md.\n\n -- ${signature}\n`;
  writeFileSync(join(stage, 'usr/share/doc/robustmq/changelog.gz'), gzipSync(changelog, { level: 9 }));
  shell('find usr -type f -print0 | LC_ALL=C sort -z | xargs -0 md5sum > DEBIAN/md5sums');
  shell('chmod -R u=rwX,go=rX . && chmod 644 usr/lib/robustmq/lib/native/*'); // whatever the umask is
  for (const script of FILES.DEBIAN) chmodSync(join(stage, 'DEBIAN', script), 0o755);
}
