// Installs the pinned packages of each folder in clients/ into ~/.cache/robustmq/kafka, and builds its programs there.

import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { cpSync, existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe } from '@jest/globals';
import { errorMessage } from '@robustmq/stdx/coded-error';

const CACHE = join(homedir(), '.cache/robustmq/kafka');
const INSTALL_MS_MAX = 600_000;

/** These halve the CPU time of a short-lived JVM. */
export const JVM_FLAGS = ['-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC', '-Xms128m', '-Xmx384m'];

const COMMANDS = {
  java: `MAVEN_OPTS="$MAVEN_OPTS ${JVM_FLAGS.join(' ')}" mvn --quiet --batch-mode -Dmaven.repo.local="$CACHE/maven" \
      org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies -DoutputDirectory=lib &&
    javac -J${JVM_FLAGS.join(' -J')} -proc:none -cp 'lib/*' *.java`,
  go: `GOMODCACHE="$CACHE/go-modules" GOCACHE="$CACHE/go-build" CGO_ENABLED=0 \
    go build -modcacherw -buildvcs=false -gcflags='all=-N -l' -o consumer`,
  python: 'python3 -m pip install --quiet --no-compile --target . --requirement requirements.txt',
};

export type Language = keyof typeof COMMANDS;

export const directoryOf = (language: Language): string => join(CACHE, language);

function install(language: Language): void {
  const source = fileURLToPath(new URL(`../clients/${language}`, import.meta.url));
  const hash = createHash('sha256');
  for (const name of readdirSync(source)) hash.update(readFileSync(join(source, name)));
  const cwd = directoryOf(language);
  const stamp = join(cwd, `installed-${hash.digest('hex')}`);
  if (existsSync(stamp)) return;
  rmSync(cwd, { recursive: true, force: true });
  cpSync(source, cwd, { recursive: true });
  const env = { ...process.env, CACHE };
  execFileSync('sh', ['-c', `exec >&2; ${COMMANDS[language]}`], { cwd, env, stdio: 'pipe', timeout: INSTALL_MS_MAX });
  writeFileSync(stamp, '');
}

/** Returns `describe`, or says why the packages cannot be installed and returns `describe.skip`. */
export function describeWith(language: Language): typeof describe | typeof describe.skip {
  try {
    install(language);
    return describe;
  } catch (error) {
    if (process.env['REQUIRE_ALL_TESTS'] === 'true') throw error;
    process.stderr.write(`skipped: could not install the ${language} packages. ${errorMessage(error)}\n`);
    return describe.skip;
  }
}
