import { MetaError } from '../errors.js';
import type { PeerTransport } from './peer-transport.js';

/** The no-op transport of a standalone node. */
export const noPeers: PeerTransport = {
  start: () => {},
  setPeers: () => {},
  send: () => {},
  sendSnapshot: (group) => Promise.reject(new MetaError('UNAVAILABLE', `Group ${group} has no other members.`)),
  close: async () => {},
};
