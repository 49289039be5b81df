// Runs `import` on files in a temporary directory.

import { execFileSync } from 'node:child_process';
import { pbkdf2Sync } from 'node:crypto';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { type LoadedConfig, loadConfig, readEnvironment } from '@robustmq/node-runtime';
import { checkConfig } from '@robustmq/roles';
import { type ImportFlags, importMosquitto } from '../src/import-command.js';

export const APP = { name: 'robust-server', version: '0.0.0' };
export const PASSWORD = 'secret-password';

const INTERFACES = new Map([
  ['lo', ['127.0.0.1', '::1']],
  ['eth0', ['fe80::1', '192.0.2.7', '2001:db8::7']],
  ['wlan0', ['fe80::2']],
]);

const salt = Buffer.from('twelve bytes');
/** The fields of PASSWORD in dynamic-security.json of Mosquitto 2.0. */
export const HASH_FIELDS = {
  iterations: 101,
  salt: salt.toString('base64'),
  password: pbkdf2Sync(PASSWORD, salt, 101, 64, 'sha512').toString('base64'),
};
export const HASH = `$7$101$${HASH_FIELDS.salt}$${HASH_FIELDS.password}`;

export const passwordFile = (...usernames: readonly string[]): string =>
  usernames.map((username) => `${username}:${HASH}\n`).join('');

export class ImportFixture implements Disposable {
  readonly directory = mkdtempSync(join(tmpdir(), 'robustmq-import-test-'));
  /** What the last import printed, with paths relative to the directory. */
  output = '';
  alwaysAccepted: readonly string[] = ['persistent_client_expiration'];
  portsInUse: readonly number[] = [];

  /** `DIR` in a text stands for the directory. */
  constructor(files: Readonly<Record<string, string | Buffer>>) {
    for (const [name, content] of Object.entries(files)) this.write(name, content);
  }

  path(name: string): string {
    return join(this.directory, name);
  }

  write(name: string, content: string | Buffer): void {
    mkdirSync(dirname(this.path(name)), { recursive: true });
    const bytes = typeof content === 'string' ? content.replaceAll('DIR', this.directory) : content;
    writeFileSync(this.path(name), bytes, { mode: 0o600 });
  }

  async run(flags: Partial<ImportFlags> = {}, stop: AbortSignal = new AbortController().signal): Promise<void> {
    this.output = '';
    const defaults = { file: this.path('mosquitto.conf'), config: this.path('new.toml'), dataPath: this.path('new') };
    const print = (line: string) => {
      this.output += `${line.replaceAll(`${this.directory}/`, '')}\n`;
    };
    await importMosquitto(
      { ...defaults, ...flags, accept: [...this.alwaysAccepted, ...(flags.accept ?? [])] },
      {
        load: ({ config, dataPath }) => loadConfig({ file: config, dataPath, environment: readEnvironment({}) }),
        check: (loaded, warn) => checkConfig({ app: APP, loaded, toleratesTlsProblems: true }, warn),
        stop,
        isPortInUse: async (port) => this.portsInUse.includes(port),
        interfaces: INTERFACES,
        print,
        result: (_json, text) => void [text].flat().map(print),
        auditOffline: async () => {},
      },
    );
  }

  /** Imports, and loads the settings that were written. */
  async import(flags: Partial<ImportFlags> = {}): Promise<LoadedConfig> {
    await this.run(flags);
    return loadConfig({ file: this.path('new.toml'), environment: readEnvironment({}) });
  }

  [Symbol.dispose](): void {
    rmSync(this.directory, { recursive: true, force: true });
  }
}

export function selfSignedCertificate(
  commonName: string,
  key = 'ec -pkeyopt ec_paramgen_curve:P-256',
): Record<'cert.pem' | 'key.pem', string> {
  using fixture = new ImportFixture({});
  const request = `req -x509 -newkey ${key} -nodes -subj /CN=${commonName} -keyout key -out cert`;
  execFileSync('openssl', request.split(' '), { cwd: fixture.directory, stdio: 'ignore' });
  const read = (name: string): string => readFileSync(fixture.path(name), 'utf8');
  return { 'cert.pem': read('cert'), 'key.pem': read('key') };
}
