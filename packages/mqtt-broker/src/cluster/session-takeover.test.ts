import { afterEach, expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { type BrokerFrame, FrameType } from './inter-broker-wire-format.js';
import { SessionTakeover } from './session-takeover.js';
import { packSession } from './session-transfer-format.js';

/** Creates a fake peer that records the parsed frames it receives. */
const peer = (epoch: number) => {
  const heard: { readonly id: number; readonly taken?: boolean }[] = [];
  const send = (_: number, content: Buffer) => heard.push(JSON.parse(content.toString()));
  return { epoch, isHeard: true, isReceiving: (): boolean => false, heard, send };
};
const peers = [peer(2), peer(3)] as const;
const tickets = { highest: 0 };
const questions = new SessionTakeover({
  clock: new ManualClock(),
  epoch: 1,
  peers: () => peers as never,
  tickets,
  handOver: async () => {},
  ticketOf: () => undefined,
  ends: () => [],
});
const ask = () =>
  questions.request({ clientId: 'dev', cleanStart: false, username: undefined }, questions.allocateTicket());
/** Sends the peer's reply to the last query. */
const reply = ({ heard }: (typeof peers)[number], fields: object) =>
  questions.onFrame(
    {
      type: FrameType.reply,
      content: Buffer.from(JSON.stringify({ id: heard.at(-1)?.id, ...fields })),
    } as BrokerFrame,
    peers.find((one) => one.heard === heard) as never,
  );

afterEach(() => questions.close());

it('A superseded CONNECT stops waiting, because the newer CONNECT may be waiting for it', async () => {
  const asked = ask();
  reply(peers[0], { is: 'later' });
  await expect(asked).rejects.toMatchObject({ code: 'SESSION_ELSEWHERE' });
  const { id } = peers[1].heard.at(-1) ?? {};
  reply(peers[1], { is: 'session', session: {} });
  expect(peers[1].heard.at(-1)).toEqual({ id, taken: false, epoch: 0 });
});

it('An unreadable session is returned to its peer, and its CONNECT stops waiting', async () => {
  const asked = ask();
  reply(peers[0], { is: 'none', ends: [] });
  expect(() => reply(peers[1], { is: 'session', session: { record: 'of a later version' } })).toThrow();
  expect(peers[1].heard.at(-1)).toMatchObject({ taken: false, epoch: 0 });
  expect(await asked).toMatchObject({ session: undefined, isComplete: false, without: [2] });
});

it('The next session of a client is ordered after the session that a peer has ended', async () => {
  const asked = ask();
  const highest = tickets.highest + 5_000; // from a clock that runs ahead
  reply(peers[0], { is: 'none', ends: [], highest });
  reply(peers[1], { is: 'none', ends: [] });
  await asked;
  expect(tickets.highest).toBe(highest);
});

it('A late request for a session does not take it from a newer connection', () => {
  const given: string[] = [];
  const holder = new SessionTakeover({
    clock: new ManualClock(),
    epoch: 1,
    peers: () => [],
    tickets: { highest: 0 },
    ends: () => [],
    handOver: async ({ clientId }) => void given.push(clientId),
    ticketOf: () => ({ number: 20, sinceMs: 0 }),
  });
  const asker = peer(2);
  const request = (ticket: number) => {
    const content = Buffer.from(JSON.stringify({ id: ticket, clientId: 'dev', ticket, clean: false }));
    holder.onFrame({ type: FrameType.question, content } as BrokerFrame, asker as never);
  };
  request(10);
  expect([given, asker.heard]).toMatchObject([[], [{ is: 'later', ticket: 20 }]]);
  request(30);
  expect(given).toEqual(['dev']);
  holder.close();
});

it.each(['taken', 'returned'] as const)('notifies both peers that offer a session when it is %s', async (outcome) => {
  const asked = ask();
  for (const from of peers) {
    const offline = { username: undefined, offlineSinceMs: undefined, will: undefined };
    const record = { ...offline, born: 1, beginnings: [0], epoch: from.epoch, expirySeconds: 60 };
    const empty = { subscriptions: [], unread: [], sentBelow: [], handshakes: [], received: [], contents: [] };
    reply(from, { is: 'session', session: packSession({ ...empty, record, revision: 1, ends: [0] }) });
  }
  const { settle } = await asked;
  const told = () => peers.map(({ heard }) => heard.at(-1)?.taken);
  expect(told()).toEqual([undefined, undefined]);
  settle(outcome);
  expect(told()).toEqual([outcome === 'taken', outcome === 'taken']);
});

it('A reply is awaited while it is arriving, although it delays the heartbeats', async () => {
  const asked = ask();
  reply(peers[0], { is: 'none', ends: [] });
  Object.assign(peers[1], { isHeard: false, isReceiving: () => true });
  questions.endWaits();
  Object.assign(peers[1], { isHeard: true, isReceiving: () => false });
  reply(peers[1], { is: 'none', ends: [] });
  expect(await asked).toMatchObject({ isComplete: true });
});
