// Accepts the streams of other brokers. The gRPC port stays open when this node's broker stops, so a refused connection
// cannot tell peers that it has stopped. Instead, the node answers with a proof of that. It does so only for broker
// instances that it started itself, because an outdated address or a proxy may bring it calls for a broker that runs
// elsewhere.

import { randomUUID } from 'node:crypto';
import type { IncomingHttpHeaders, ServerHttp2Stream } from 'node:http2';
import { status } from '@grpc/grpc-js';
import { BrokerLinkServiceService } from '../gen/robustmq/node/v1/broker_link.js';
import { type BrokerStream, endedProof, INSTANCE_HEADER, MessageSplitter, prefixed } from './stream-messages.js';

const RESPONSE = { ':status': 200, 'content-type': 'application/grpc' };
const NOT_HERE = { 'grpc-status': status.UNAVAILABLE, 'grpc-message': 'another process responds at that address' };

/** A node's gRPC server passes the HTTP/2 streams of this service here undecoded (its option `rawMethod`). */
export class BrokerStreamServer {
  readonly service = BrokerLinkServiceService;
  readonly #secret: string | undefined;
  /** Starts the name of each broker instance that this process has started. */
  readonly #prefix = `${randomUUID()}/`;
  /** By the name of each running instance, the function that accepts its streams. */
  readonly #running = new Map<string, (stream: BrokerStream) => void>();
  #instanceCount = 0;

  constructor(secret: string | undefined) {
    this.#secret = secret;
  }

  /** Accepts streams for a new broker instance, and returns its name. */
  begin(accept: (stream: BrokerStream) => void): string {
    const instance = this.#prefix + ++this.#instanceCount;
    this.#running.set(instance, accept);
    return instance;
  }

  end(instance: string): void {
    this.#running.delete(instance);
  }

  handle(call: ServerHttp2Stream, headers: IncomingHttpHeaders, reset: () => void): void {
    call.on('error', () => {}); // a `close` event follows every error
    if (!isOpen(call)) return;
    const instance = String(headers[INSTANCE_HEADER]);
    if (!instance.startsWith(this.#prefix)) {
      call.resume().respond({ ...RESPONSE, ...NOT_HERE }, { endStream: true });
      return;
    }
    call.respond(RESPONSE, { waitForTrailers: true });
    call.once('wantTrailers', () => isOpen(call) && call.sendTrailers({ 'grpc-status': status.OK }));
    const accept = this.#running.get(instance);
    const frames = Buffer.alloc(0);
    const answer = { frames, endedProof: accept ? frames : endedProof(instance, this.#secret) };
    call.write(prefixed([this.service.exchange.responseSerialize(answer)]), () => {
      if (accept && isOpen(call)) accept(streamOf(call, reset));
      else call.resume().end();
    });
  }
}

const isOpen = ({ closed, destroyed }: ServerHttp2Stream): boolean => !closed && !destroyed;

function streamOf(call: ServerHttp2Stream, reset: () => void): BrokerStream {
  const { remoteAddress: address = '', remotePort: port = 0 } = call.session?.socket ?? {};
  const abort = (): void => {
    call.resume(); // a stream with unread data is never released
    // A reset could overtake the first response, and the caller would conclude that the link does not work.
    if (call.writableLength === 0) call.end();
    else reset();
  };
  return { peer: { address, port }, call, splitter: new MessageSplitter(), abort };
}
