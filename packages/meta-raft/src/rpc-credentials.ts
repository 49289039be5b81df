import { type ChannelCredentials, credentials } from '@grpc/grpc-js';

/** The grpc-js channel credentials for connections between nodes. */
export type RpcCredentials = ChannelCredentials;

/** Returns plaintext credentials, for loopback or an encrypted network. */
export function plainText(): RpcCredentials {
  return credentials.createInsecure();
}
