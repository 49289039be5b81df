// Adapts the Debian package's unit, configuration and setup steps to a program at another path. Pure.

import { RuntimeError } from '@robustmq/node-runtime';
import { shellQuoted } from '@robustmq/stdx/shell-quoting';

/** The contents of files in packaging/debian. */
export interface ServiceFiles {
  readonly unit: string;
  readonly configuration: string;
  /** Shell functions that create the user, the secret and the configuration. */
  readonly setup: string;
}

interface InstalledProgram {
  readonly name: string;
  /** The absolute path that starts the program. */
  readonly path: string;
  /** That path with its links resolved. */
  readonly target: string;
}

interface ServiceSetup {
  readonly unit: string;
  readonly configuration: string;
  /** A shell script that contains the unit and the configuration, and installs them. */
  readonly script: string;
  readonly warnings: readonly string[];
}

/** The directories that the unit's ProtectHome and PrivateTmp hide from the service. */
const HIDDEN = /^\/(home|root|run\/user|tmp|var\/tmp)(?=\/)/;
const MOVE_IT = 'Install the executable in /usr/local/bin, or an archive in /opt, and run this command from there';

/** Errors: USAGE if systemd does not accept the path. */
export function serviceSetup(files: ServiceFiles, { name, path, target }: InstalledProgram): ServiceSetup {
  if (/["'\\\p{Cc}]/u.test(path))
    throw new RuntimeError(
      'USAGE',
      `systemd runs no program whose path has a quote, a backslash or a control character. ${MOVE_IT}`,
    );
  const unit = files.unit
    .replace(/^Documentation=.*\n/m, '') // a file of the Debian package
    .replaceAll('/usr/bin/robust-server', () => unitQuoted(path));
  const configuration = files.configuration.replaceAll('sudo robust-server ', () => `sudo ${shellQuoted(path)} `);
  const [hidden] = HIDDEN.exec(path) ?? HIDDEN.exec(target) ?? [];
  const warnings = hidden === undefined ? [] : [`the service cannot run a program in ${hidden}. ${MOVE_IT}`];
  const script = [
    '#!/bin/sh',
    `# Sets up ${name} as the systemd service robustmq, without starting it. To run this script:`,
    `#   ${shellQuoted(path)} service | sudo sh`,
    'set -e',
    'fail() { echo "$1" >&2; exit 1; }',
    ...warnings.map((warning) => `fail ${shellQuoted(warning)}`),
    `[ "$(id -u)" = 0 ] || fail 'run this script as root'`,
    '',
    files.setup,
    'create_user',
    `runuser -u robustmq -- test -x ${shellQuoted(path)} ||`,
    `  fail ${shellQuoted(`the user robustmq may not run ${path}. ${MOVE_IT}`)}`,
    'create_secret',
    '',
    `create_config <<'EOF'\n${configuration}EOF`,
    '',
    'unit=/etc/systemd/system/robustmq.service',
    `cat >"$unit.new" <<'EOF'\n${unit}EOF`,
    '# A different unit may have your changes, so it is kept as a numbered backup, which systemd ignores.',
    'install --compare --verbose --backup=numbered -m 644 "$unit.new" "$unit"',
    'rm "$unit.new"',
    '',
    '[ ! -d /run/systemd/system ] || systemctl daemon-reload',
    'echo "The settings are in $config. To start the service: systemctl enable --now robustmq"',
  ].join('\n');
  return { unit, configuration, script, warnings };
}

/** In a unit, % starts a specifier. A $ in the path of the program is not expanded. */
function unitQuoted(path: string): string {
  return /^[\w./+-]+$/.test(path) ? path : `"${path.replaceAll('%', '%%')}"`;
}
