import { Metadata, type ServiceError } from '@grpc/grpc-js';
import { MetaError } from '../errors.js';
import { MaintenanceClient, type SnapshotResponse } from '../gen/etcdserverpb/rpc.js';
import { checkEndpoint, type MemberEndpoint } from './call-member.js';
import { CHANNEL_OPTIONS } from './endpoint-connections.js';
import { channelCredentials } from './first-byte-timeout.js';
import { type ClockDeps, clockOf } from './option-types.js';
import { fromRpcFailure } from './rpc-status.js';

/** The node reads its whole state once before it sends the first chunk. */
const CHUNK_TIMEOUT_MS = 120_000;

/**
 * Streams a snapshot file (storage/snapshot-file.ts) from one node. It contains every change that was acknowledged
 * before the call. Errors: INVALID_ARGUMENT, UNAUTHENTICATED, UNAVAILABLE.
 */
export async function* fetchSnapshot(endpoint: MemberEndpoint, deps: ClockDeps = {}): AsyncGenerator<Buffer> {
  const { address, secret, credentials } = checkEndpoint(endpoint);
  const clock = clockOf(deps);
  const client = new MaintenanceClient(address, channelCredentials(credentials), CHANNEL_OPTIONS);
  const metadata = new Metadata();
  if (secret !== undefined) metadata.set('authorization', `Bearer ${secret}`);
  const call = client.snapshot({}, metadata);
  call.on('error', () => {}); // cancel() emits an error after the loop has ended
  let timer = clock.setTimer(CHUNK_TIMEOUT_MS, () => call.cancel());
  let remainingBytes = 1;
  try {
    const responses: AsyncIterable<SnapshotResponse> = call;
    for await (const response of responses) {
      timer.cancel();
      remainingBytes = Number(response.remainingBytes);
      yield response.blob;
      timer = clock.setTimer(CHUNK_TIMEOUT_MS, () => call.cancel());
    }
  } catch (failure) {
    throw fromRpcFailure(failure as ServiceError, address); // only the call throws
  } finally {
    timer.cancel();
    call.cancel();
    client.close();
  }
  if (remainingBytes > 0) throw new MetaError('UNAVAILABLE', `The snapshot from ${address} ended early.`);
}
