// A typical certificate authority, created with openssl: a root, an intermediate that signs devices, and revocation
// lists.

import { execFile } from 'node:child_process';
import { mkdtemp, readFile, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';

const run = promisify(execFile);

const P_256 = ['ec', '-pkeyopt', 'ec_paramgen_curve:P-256'];

const SETTINGS = `
[ca]
default_ca = it
[it]
database = $ENV::DATABASE
default_md = sha256
[authority]
basicConstraints = critical, CA:TRUE
keyUsage = critical, keyCertSign, cRLSign
subjectKeyIdentifier = hash
[device]
basicConstraints = CA:FALSE
[req]
distinguished_name = none
[none]
`;

export class OpensslAuthority {
  readonly #folder: string;

  private constructor(folder: string) {
    this.#folder = folder;
  }

  static async create(): Promise<OpensslAuthority> {
    const authority = new OpensslAuthority(await mkdtemp(join(tmpdir(), 'robustmq-openssl-')));
    await writeFile(authority.path('settings'), SETTINGS);
    await authority.#newCertificate('root', { signer: undefined, extensions: 'authority' });
    await authority.#newCertificate('intermediate', { signer: 'root', extensions: 'authority' });
    return authority;
  }

  path(name: string): string {
    return join(this.#folder, name);
  }

  text(name: string): Promise<string> {
    return readFile(this.path(name), 'utf8');
  }

  /** Returns both CA certificates, for verifying client certificates. */
  async chain(): Promise<string> {
    return (await this.text('intermediate.pem')) + (await this.text('root.pem'));
  }

  async device(name: string, key = P_256): Promise<{ readonly cert: string; readonly key: string }> {
    await this.#newCertificate(name, { signer: 'intermediate', extensions: 'device' }, key);
    return { cert: await this.text(`${name}.pem`), key: await this.text(`${name}.key`) };
  }

  async revoke(name: string, signer = 'intermediate'): Promise<void> {
    await this.#ca(signer, '-revoke', this.path(`${name}.pem`));
  }

  /** Creates a revocation list that is valid from `from` to `until`. */
  async list(signer: 'root' | 'intermediate', { from, until }: { readonly from: Date; readonly until: Date }) {
    const out = this.path('list.pem');
    const dates = ['-crl_lastupdate', dateOf(from), '-crl_nextupdate', dateOf(until)];
    await this.#ca(signer, '-gencrl', ...dates, '-out', out);
    return await this.text('list.pem');
  }

  async #ca(signer: string, ...what: string[]): Promise<void> {
    const database = this.path(`${signer}.index`);
    await writeFile(database, '', { flag: 'a' });
    const by = ['-cert', this.path(`${signer}.pem`), '-keyfile', this.path(`${signer}.key`)];
    const env = { ...process.env, DATABASE: database };
    await run('openssl', ['ca', '-config', this.path('settings'), ...by, ...what], { env });
  }

  async #newCertificate(
    name: string,
    { signer, extensions }: { readonly signer: string | undefined; readonly extensions: string },
    key = P_256,
  ): Promise<void> {
    const env = { ...process.env, DATABASE: this.path('none') };
    const made = ['-keyout', this.path(`${name}.key`), '-subj', `/O=Test/CN=${name}`, '-config', this.path('settings')];
    const request = this.path(`${name}.csr`);
    await run('openssl', ['req', '-new', '-newkey', ...key, '-nodes', ...made, '-out', request], { env });
    const by =
      signer === undefined
        ? ['-key', this.path(`${name}.key`)]
        : ['-CA', this.path(`${signer}.pem`), '-CAkey', this.path(`${signer}.key`), '-CAcreateserial'];
    const extended = ['-extfile', this.path('settings'), '-extensions', extensions];
    await run(
      'openssl',
      ['x509', '-req', '-in', request, '-days', '365', ...by, ...extended, '-out', this.path(`${name}.pem`)],
      { env },
    );
  }
}

/** `YYYYMMDDhhmmssZ` */
const dateOf = (date: Date): string => `${date.toISOString().replace(/[-:T]|\..*/g, '')}Z`;
