import type {
  AedesPublishPacket,
  ConnackPacket,
  PingreqPacket,
  PublishPacket,
  PubrelPacket,
  Subscription,
} from 'aedes';
import type { Client } from './client.js';

/** The events of Aedes, with the arguments of their listeners. */
export interface AedesEvents {
  client: [client: Client];
  clientReady: [client: Client];
  clientDisconnect: [client: Client];
  keepaliveTimeout: [client: Client];
  clientError: [client: Client, error: Error];
  connectionError: [client: Client, error: Error];
  connackSent: [packet: ConnackPacket, client: Client];
  ping: [packet: PingreqPacket, client: Client];
  publish: [packet: AedesPublishPacket, client: Client | null];
  ack: [packet: PublishPacket | PubrelPacket, client: Client];
  subscribe: [subscriptions: Subscription[], client: Client];
  unsubscribe: [unsubscriptions: string[], client: Client];
  closed: [];
}

/** The `returnCode` values that an authenticate handler can set on its error. */
export const AuthErrorCode = {
  UNNACCEPTABLE_PROTOCOL: 1,
  IDENTIFIER_REJECTED: 2,
  SERVER_UNAVAILABLE: 3,
  BAD_USERNAME_OR_PASSWORD: 4,
  NOT_AUTHORIZED: 5,
} as const;
export type AuthErrorCode = (typeof AuthErrorCode)[keyof typeof AuthErrorCode];
