import { expect, test } from '@jest/globals';
import type { PeerConnection } from './peer-connection.js';
import { RetainedWriteBarrier } from './retained-write-barrier.js';

const peerThat = (isHeard: boolean) => {
  const heard: Buffer[] = [];
  return { isHeard, heard, send: (_: number, content: Buffer) => heard.push(content) };
};
const turn = () => new Promise((resolve) => setImmediate(resolve));

test('The barrier waits for all queried peers, except those that stop responding', async () => {
  const questions = new RetainedWriteBarrier();
  const [one, other] = [peerThat(true), peerThat(true)];
  const peers = [one, other] as unknown as readonly [PeerConnection, PeerConnection];
  let state: string | number = 'waits';
  void questions.request(peers).then((outcome) => {
    state = outcome;
  });
  questions.onResponse(Buffer.concat(one.heard, 12), peers[0]);
  questions.endWaits();
  await turn();
  const before = state;
  other.isHeard = false;
  questions.endWaits();
  await turn();
  expect([before, state]).toEqual(['waits', 'some']);
});
