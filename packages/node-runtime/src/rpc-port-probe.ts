// Finds out what listens at a gRPC address. It sends no credential, because the listener may be anyone.

import { isAbsolute } from 'node:path';
import { TLSSocket } from 'node:tls';
import { credentials, Metadata } from '@grpc/grpc-js';
import { CHANNEL_OPTIONS } from '@robustmq/meta-raft/client';
import { systemClock } from '@robustmq/stdx/clock';
import { dialPeer } from '@robustmq/stdx/dial-peer';
import { type Address, formatAddress } from './config/address.js';
import { HealthClient } from './gen/grpc/health/v1/health.js';
import { DATA_PATH_KEY, DATA_PATH_QUESTION } from './rpc-health.js';

const RESPONSE_MS_MAX = 3_000;
/** OpenSSL's errors for a plaintext response, before and from version 3.2. */
const PLAINTEXT_CODES = ['ERR_SSL_WRONG_VERSION_NUMBER', 'ERR_SSL_PACKET_LENGTH_TOO_LONG'];

export interface ProbedPort {
  readonly usesTls: boolean;
  /** The data directory that a server with a generated secret claims to have. It is not verified. */
  readonly dataPath?: string | undefined;
}

/** Resolves with undefined if nothing responds. Only a port with TLS reveals its `dataPath` here. Never rejects. */
export async function probePort(address: Address): Promise<ProbedPort | undefined> {
  const tls = { rejectUnauthorized: false, ALPNProtocols: ['h2'] };
  try {
    const socket = await dialPeer({ ...address, timeoutMs: RESPONSE_MS_MAX, tls }, systemClock);
    const name = socket instanceof TLSSocket ? socket.getPeerCertificate().subject?.CN : undefined;
    socket.on('error', () => {}).destroy();
    return { usesTls: true, dataPath: typeof name === 'string' && isAbsolute(name) ? name : undefined };
  } catch (error) {
    return PLAINTEXT_CODES.includes(Object(error).code) ? { usesTls: false } : undefined;
  }
}

/** Like probePort(), but also asks a plaintext port for its `dataPath`. */
export async function locateServer(address: Address): Promise<ProbedPort | undefined> {
  const port = await probePort(address);
  if (port?.usesTls !== false) return port;
  const client = new HealthClient(formatAddress(address), credentials.createInsecure(), CHANNEL_OPTIONS);
  const deadline = systemClock.wallTime() + RESPONSE_MS_MAX;
  const dataPath = await new Promise<string | undefined>((resolve) =>
    client
      .check({ service: DATA_PATH_QUESTION }, new Metadata(), { deadline }, () => {})
      .on('status', ({ metadata }) => resolve(metadata.get(DATA_PATH_KEY)[0]?.toString())),
  );
  client.close();
  return { ...port, dataPath };
}
