// Accepts the streams of other brokers. The gRPC port stays open when a broker ends, so the node says that it has ended.
// It says so only of its own instances: an outdated address or a proxy may bring it calls for a broker that runs
// elsewhere.

import { randomUUID } from 'node:crypto';
import type { Duplex } from 'node:stream';
import { type ServerDuplexStream, status } from '@grpc/grpc-js';
import { BrokerLinkServiceService } from '../gen/robustmq/node/v1/broker_link.js';
import { type BrokerStream, decodeFrames, encodeFrames, endedProof, INSTANCE_HEADER } from './stream-messages.js';

type Call = ServerDuplexStream<Buffer, Buffer>;

const { exchange } = BrokerLinkServiceService;
const asIs = (message: Buffer): Buffer => message;

export const BROKER_LINK_SERVICE = { exchange: { ...exchange, requestDeserialize: asIs, responseSerialize: asIs } };

export class BrokerStreamServer {
  /** The implementation of BROKER_LINK_SERVICE. */
  readonly service = { exchange: (call: Call): void => this.#exchange(call) };
  readonly #secret: string | undefined;
  readonly #prefix = `${randomUUID()}/`;
  readonly #running = new Map<string, (stream: BrokerStream) => void>();
  #instances = 0;

  constructor(secret: string | undefined) {
    this.#secret = secret;
  }

  /** Accepts streams for a new broker instance, and returns its name. */
  begin(accept: (stream: BrokerStream) => void): string {
    const instance = this.#prefix + ++this.#instances;
    this.#running.set(instance, accept);
    return instance;
  }

  end(instance: string): void {
    this.#running.delete(instance);
  }

  #exchange(call: Call): void {
    const instance = String(call.metadata.get(INSTANCE_HEADER)[0]);
    const accept = this.#running.get(instance);
    if (accept) {
      call.write(encodeFrames([]));
      accept(streamOf(call));
    } else if (instance.startsWith(this.#prefix)) {
      const answer = { frames: Buffer.alloc(0), endedProof: endedProof(instance, this.#secret) };
      call.write(exchange.responseSerialize(answer));
      call.end();
    } else call.emit('error', { code: status.UNAVAILABLE, details: 'another process responds at that address' });
  }
}

function streamOf(call: Call): BrokerStream {
  const [, address = '', port = 0] = /^(.*):(\d+)$/.exec(call.getPeer()) ?? [];
  return {
    peer: { address, port: Number(port) },
    call: call as unknown as Duplex, // it is one, but grpc-js declares its two sides separately
    encode: encodeFrames,
    decode: (message) => [decodeFrames(message)],
    // A grpc-js server cannot reset a stream. Its keepalive closes the connection of a caller that reads nothing.
    abort: () => void call.end(),
  };
}
