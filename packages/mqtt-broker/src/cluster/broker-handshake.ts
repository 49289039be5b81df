// Implements the handshake with which two brokers authenticate each other on a new connection:
//
//   initiator    {"cluster","node","epoch","to","toNode","protocol","nonce"}
//   acceptor     {"cluster","node","epoch","to","protocol","nonce","proof"}
//   initiator    {"proof","inForce"}
//   acceptor     {"inForce"}
//   either side  {"refusal","again"}, then it closes the connection; `again` marks a temporary failure
//
// A proof is an HMAC-SHA-256 of the sender's role, both nonces and both epochs, keyed with the cluster secret. It is
// therefore valid for one connection only. `inForce` is the number of numbered frames that the sender has applied; the
// other side resumes after them.

import { createHmac, randomBytes, timingSafeEqual } from 'node:crypto';
import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import type { ClientTransport } from '../network/transport/transport.js';
import { MqttError } from '../protocol/errors.js';
import { FramedTransport } from './framed-transport.js';
import { type BrokerFrame, FRAME_BYTES_MAX, FrameType } from './inter-broker-wire-format.js';

/** Version of the inter-broker protocol. Both sides must use the same version. */
const PROTOCOL = 2;
/** Handshake timeout, long enough for a slow network and a busy broker. After a timeout the connection is retried. */
export const HANDSHAKE_MS_MAX = 5_000;
const NONCE_BYTES = 16;

export interface BrokerIdentity {
  readonly cluster: string;
  readonly node: number;
  readonly epoch: number;
}

export interface HandshakeDeps {
  readonly clock: Clock;
  readonly self: BrokerIdentity;
  /** If empty, any broker that can reach the port is accepted. */
  readonly secret: string;
  /** Also accepted from peers, during a rotation of `secret`. */
  readonly additionalSecret?: string | undefined;
}

/** The broker at the other end of a connection. */
export interface HandshakePeer {
  readonly node: number;
  readonly epoch: number;
}

export interface HandshakeResult {
  readonly peer: HandshakePeer;
  readonly frames: FramedTransport;
  /** How many numbered frames from this broker the peer has applied. */
  readonly inForce: number;
  /** Frames that arrived immediately after the handshake. */
  readonly early: readonly BrokerFrame[];
}

interface HandshakeMessage {
  readonly cluster?: unknown;
  readonly node?: unknown;
  readonly epoch?: unknown;
  readonly to?: unknown;
  /** Only in the initiator's first message. */
  readonly toNode?: unknown;
  readonly protocol?: unknown;
  readonly nonce?: unknown;
  readonly proof?: unknown;
  readonly inForce?: unknown;
  readonly refusal?: unknown;
  readonly again?: unknown;
}

/** Performs the handshake as the initiator. Errors: CONNECTION_CLOSED, NOT_AUTHORIZED. */
export async function initiateHandshake(
  transport: ClientTransport,
  peer: HandshakePeer & { readonly inForce: number },
  deps: HandshakeDeps,
): Promise<HandshakeResult> {
  const handshake = new BrokerHandshake(transport, deps);
  return await handshake.hold(async () => {
    const { found, nonces, epochs } = await handshakeWith(handshake, peer, deps);
    handshake.trust();
    const proof = proofOf('dial', { nonces, epochs, secret: deps.secret });
    handshake.send({ proof, inForce: peer.inForce });
    return { peer: found, inForce: countOf((await handshake.receive()).inForce) };
  });
}

/** Sends the initiator's first message and verifies the acceptor's proof. */
async function handshakeWith(handshake: BrokerHandshake, peer: HandshakePeer, deps: HandshakeDeps) {
  const { self } = deps;
  const nonce = newNonce();
  handshake.send({ ...self, to: peer.epoch, toNode: peer.node, protocol: PROTOCOL, nonce });
  const answer = await handshake.receive();
  const found = checkPeer(answer, self);
  if (found.epoch !== peer.epoch || found.node !== peer.node)
    throw new MqttError('CONNECTION_CLOSED', `node ${found.node} with epoch ${found.epoch} responds at that address`);
  const nonces = [nonce, textOf(answer.nonce)] as const;
  const epochs = [self.epoch, peer.epoch] as const;
  checkProof(answer, deps, (secret) => proofOf('answer', { nonces, epochs, secret }));
  return { found, nonces, epochs };
}

/**
 * Performs the handshake as the acceptor. `inForceOf` returns how many numbered frames from a peer this broker has
 * applied. It returns undefined if the peer is not on the broker list.
 */
export async function acceptHandshake(
  transport: ClientTransport,
  inForceOf: (peer: HandshakePeer) => number | undefined,
  deps: HandshakeDeps,
): Promise<HandshakeResult> {
  const handshake = new BrokerHandshake(transport, deps);
  return await handshake.hold(async () => {
    const hello = await handshake.receive();
    const peer = checkPeer(hello, deps.self);
    const nonce = newNonce();
    const nonces = [textOf(hello.nonce), nonce] as const;
    const epochs = [peer.epoch, deps.self.epoch] as const;
    const proof = proofOf('answer', { nonces, epochs, secret: deps.secret });
    handshake.send({ ...deps.self, to: peer.epoch, protocol: PROTOCOL, nonce, proof });
    const last = await handshake.receive();
    checkProof(last, deps, (secret) => proofOf('dial', { nonces, epochs, secret }));
    handshake.trust();
    const inForce = inForceOf(peer);
    if (inForce === undefined)
      throw new MqttError(
        'CONNECTION_CLOSED',
        `node ${peer.node} with epoch ${peer.epoch} is not on the broker list of this node`,
      );
    handshake.send({ inForce });
    return { peer, inForce: countOf(last.inForce) };
  });
}

/** Exchanges handshake frames sequentially, within HANDSHAKE_MS_MAX. */
class BrokerHandshake {
  readonly #deps: HandshakeDeps;
  readonly #frames: FramedTransport;
  readonly #received: HandshakeMessage[] = [];
  #early: BrokerFrame[] | undefined;
  #ended: MqttError | undefined;
  #next: (() => void) | undefined;

  constructor(transport: ClientTransport, deps: HandshakeDeps) {
    this.#deps = deps;
    this.#frames = new FramedTransport(transport, deps.clock, {
      onFrame: (frame) => this.#onFrame(frame),
      onClose: (cause) => this.#end(new MqttError('CONNECTION_CLOSED', cause)),
    });
  }

  async hold(handshake: () => Promise<Omit<HandshakeResult, 'frames' | 'early'>>): Promise<HandshakeResult> {
    const timer = this.#deps.clock.setTimer(HANDSHAKE_MS_MAX, () =>
      this.#end(new MqttError('CONNECTION_CLOSED', 'the peer handshake timed out')),
    );
    try {
      return { ...(await handshake()), frames: this.#frames, early: this.#early ?? [] };
    } catch (error) {
      if (this.#ended === undefined && error instanceof MqttError)
        this.send({ refusal: error.message, again: error.next === 'later' });
      this.#frames.close('the handshake failed');
      throw error;
    } finally {
      timer.cancel();
    }
  }

  /** Called when the peer is authenticated. */
  trust(): void {
    assert(this.#early === undefined, 'the peer must authenticate only once');
    this.#frames.reader.bytesMax = FRAME_BYTES_MAX;
    this.#early = [];
  }

  send(greeting: HandshakeMessage): void {
    this.#frames.send(FrameType.hello, Buffer.from(JSON.stringify(greeting)));
  }

  async receive(): Promise<HandshakeMessage> {
    while (this.#received.length === 0) {
      if (this.#ended) throw this.#ended;
      await new Promise<void>((resolve) => {
        this.#next = resolve;
      });
    }
    const message = this.#received.shift();
    assert(message !== undefined, 'the wait must end with a message');
    if (message.refusal === undefined) return message;
    const code = message.again === true ? 'CONNECTION_CLOSED' : 'NOT_AUTHORIZED';
    throw new MqttError(code, `the peer refused the handshake: ${textOf(message.refusal)}`);
  }

  #onFrame(frame: BrokerFrame): void {
    const { type, content } = frame;
    if (type !== FrameType.hello && this.#early !== undefined) {
      this.#early.push(frame); // read together with the last handshake frame
      return;
    }
    if (type !== FrameType.hello) throw new MqttError('PROTOCOL_ERROR', `a frame of type ${type} before the handshake`);
    const written: unknown = JSON.parse(content.toString('utf8'));
    if (typeof written !== 'object' || written === null)
      throw new MqttError('PROTOCOL_ERROR', 'a handshake message is not an object');
    this.#received.push(written); // every field is validated before use
    this.#next?.();
  }

  #end(error: MqttError): void {
    this.#ended ??= error;
    this.#next?.();
  }
}

function checkPeer(
  { cluster, node, epoch, to, toNode, protocol }: HandshakeMessage,
  self: BrokerIdentity,
): HandshakePeer {
  if (cluster !== self.cluster)
    throw new MqttError(
      'NOT_AUTHORIZED',
      `this broker belongs to the cluster ${self.cluster}, not ${textOf(cluster)}: cluster_name differs, or the address is wrong`,
    );
  if (protocol !== PROTOCOL)
    throw new MqttError(
      'NOT_AUTHORIZED',
      `this broker uses protocol ${PROTOCOL}, not ${String(protocol)}: run the same version on all nodes`,
    );
  if (toNode !== undefined && toNode !== self.node)
    throw new MqttError(
      'NOT_AUTHORIZED',
      `this is node ${self.node}, not node ${String(toNode)}: its name or address points to the wrong machine`,
    );
  if (to !== self.epoch)
    throw new MqttError(
      'CONNECTION_CLOSED',
      `expected a broker with epoch ${String(to)}, but this broker has epoch ${self.epoch}`,
    );
  return { node: countOf(node), epoch: countOf(epoch) };
}

function proofOf(
  who: 'dial' | 'answer',
  given: {
    readonly nonces: readonly [string, string];
    readonly epochs: readonly [number, number];
    readonly secret: string;
  },
): string {
  const text = [who, ...given.nonces, ...given.epochs].join('/');
  return createHmac('sha256', given.secret).update(text).digest('base64');
}

function checkProof({ proof }: HandshakeMessage, deps: HandshakeDeps, proofFor: (secret: string) => string): void {
  const given = Buffer.from(textOf(proof));
  const valid = [deps.secret].concat(deps.additionalSecret || []).map((secret) => Buffer.from(proofFor(secret)));
  if (!valid.some((one) => given.length === one.length && timingSafeEqual(given, one)))
    throw new MqttError('NOT_AUTHORIZED', 'the secrets differ: grpc.secret must be the same on every node');
}

const newNonce = (): string => randomBytes(NONCE_BYTES).toString('base64');

function textOf(value: unknown): string {
  if (typeof value !== 'string') throw new MqttError('PROTOCOL_ERROR', 'a handshake message lacks a string field');
  return value;
}

function countOf(value: unknown): number {
  if (typeof value !== 'number' || !Number.isSafeInteger(value) || value < 0)
    throw new MqttError('PROTOCOL_ERROR', 'a handshake message lacks a number field');
  return value;
}
