// Derives the cluster's certificate authority from its secret. Every node computes the same P-256 key, and signs a
// certificate for a new key of its own. Nothing is stored. Nodes of all versions must agree on the key and its name.
//
// The certificates are valid from 1970 to 9999, so that neither a wrong clock nor an expiry can stop the cluster. They
// are one fixed template (RFC 5280, section 4.1), and OpenSSL parses and verifies them. The X.509 libraries would add a
// global Reflect polyfill to every application that embeds a node.

import {
  createECDH,
  createHash,
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  getFips,
  type KeyObject,
  randomBytes,
  scrypt,
  sign,
  X509Certificate,
} from 'node:crypto';

export interface Pem {
  readonly cert: Buffer;
  readonly key: Buffer;
  readonly ca: Buffer;
}

interface Subject {
  readonly name: string;
  readonly privateKey: KeyObject;
}

/** Anyone who can connect sees a certificate, and can test guesses offline. This costs 32 MiB for each. */
const SCRYPT = { N: 2 ** 15, r: 8, p: 1, maxmem: 2 ** 26 } as const;

/** Shorter secrets can be brute-forced. */
export const SECRET_LENGTH_MIN = 16;
/** The sample of the manual, from which anyone could derive the certificates. */
export const SAMPLE_SECRET = 'replace-this-with-a-long-random-text';

/** OpenSSL's FIPS provider has no scrypt, and nodes cannot agree on another function. */
export const whyNotDerivable = (): string | undefined =>
  getFips() ? 'certificates cannot be derived from the secret, because OpenSSL is in FIPS mode' : undefined;

/** A process may create many clients, and a derivation is slow by design. */
let lastDerived: { readonly inputs: string; readonly pem: Promise<Pem> } | undefined;

/** The node presents a certificate of the first secret, and trusts those of all. */
export function deriveCertificates(
  clusterName: string,
  secrets: readonly [string, ...string[]],
  name = 'RobustMQ node',
): Promise<Pem> {
  const inputs = JSON.stringify([clusterName, secrets, name]);
  if (lastDerived?.inputs !== inputs) lastDerived = { inputs, pem: derive(clusterName, secrets, name) };
  return lastDerived.pem;
}

async function derive(clusterName: string, secrets: readonly [string, ...string[]], name: string): Promise<Pem> {
  const own = await authorityOf(secrets[0], clusterName);
  const others = await Promise.all(secrets.slice(1).map((secret) => authorityOf(secret, clusterName)));
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  return {
    cert: Buffer.from(certificate({ name, privateKey }, own)),
    key: Buffer.from(privateKey.export({ type: 'pkcs8', format: 'pem' })),
    ca: Buffer.from([own, ...others].map((authority) => certificate(authority, authority)).join('')),
  };
}

async function authorityOf(secret: string, clusterName: string): Promise<Subject> {
  const scalar = await new Promise<Buffer>((resolve, reject) =>
    scrypt(secret, `robustmq cluster CA ${clusterName}`, 32, SCRYPT, (error, key) =>
      error ? reject(error) : resolve(key),
    ),
  );
  scalar.writeUInt8(scalar.readUInt8(0) & 0x7f, 0); // below the order of the curve
  const curve = createECDH('prime256v1');
  curve.setPrivateKey(scalar);
  const point = curve.getPublicKey(); // 4, x, y
  const [d, x, y] = [scalar, point.subarray(1, 33), point.subarray(33)].map((part) => part.toString('base64url'));
  return {
    // During a rotation, the name tells the two authorities apart.
    name: `RobustMQ CA ${createHash('sha256').update(point).digest('hex').slice(0, 16)}`,
    privateKey: createPrivateKey({ format: 'jwk', key: { kty: 'EC', crv: 'P-256', d: `${d}`, x: `${x}`, y: `${y}` } }),
  };
}

const TAG = {
  boolean: 1,
  integer: 2,
  bits: 3,
  octets: 4,
  oid: 6,
  utf8: 12,
  utcTime: 23,
  generalizedTime: 24,
  sequence: 0x30,
  set: 0x31,
  version: 0xa0,
  extensions: 0xa3,
} as const;

const OID = { ecdsaWithSha256: '2a8648ce3d040302', commonName: '550403', basicConstraints: '551d13' } as const;

function certificate(subject: Subject, issuer: Subject): string {
  const algorithm = der('sequence', oid('ecdsaWithSha256'));
  const yes = der('boolean', Buffer.of(0xff));
  const constraints = der('octets', der('sequence', ...(subject === issuer ? [yes] : [])));
  const body = der(
    'sequence',
    der('version', der('integer', Buffer.of(2))),
    der('integer', Buffer.of(1), randomBytes(15)), // a positive serial number
    algorithm,
    nameOf(issuer),
    der(
      'sequence',
      der('utcTime', Buffer.from('700101000000Z')),
      der('generalizedTime', Buffer.from('99991231235959Z')),
    ),
    nameOf(subject),
    createPublicKey(subject.privateKey).export({ type: 'spki', format: 'der' }),
    der('extensions', der('sequence', der('sequence', oid('basicConstraints'), yes, constraints))),
  );
  const signature = der('bits', Buffer.of(0), sign('sha256', body, issuer.privateKey));
  return new X509Certificate(der('sequence', body, algorithm, signature)).toString();
}

const nameOf = ({ name }: Subject): Buffer =>
  der('sequence', der('set', der('sequence', oid('commonName'), der('utf8', Buffer.from(name)))));

const oid = (name: keyof typeof OID): Buffer => der('oid', Buffer.from(OID[name], 'hex'));

/** Encodes a value of less than 64 KiB. */
function der(tag: keyof typeof TAG, ...parts: readonly Buffer[]): Buffer {
  const content = Buffer.concat(parts);
  const { length } = content;
  const size = length < 128 ? [length] : length < 256 ? [0x81, length] : [0x82, length >> 8, length & 0xff];
  return Buffer.concat([Buffer.of(TAG[tag], ...size), content]);
}
