// Planted faults for active-active brokers. Each replaces one expression in the sources. The test fails if the
// simulation misses a fault, or if an expression is no longer found.

const BROKER = 'packages/mqtt-broker/src';
const CLUSTER = `${BROKER}/cluster`;
const MIGRATION = `${BROKER}/engine/session-lifecycle/migration`;

export const SIDE_BY_SIDE_PLANTED_FAULTS = [
  {
    name: 'stream-step-unconfirmed',
    what: 'a stream change proceeds before all brokers have completed its current step',
    from: 443,
    timing: 8,
    file: `${CLUSTER}/stream-plan.ts`,
    changes: [['!reports.every((report) => report?.step === plan.step)', 'reports[0]?.step !== plan.step']],
  },
  {
    name: 'retry-in-new-stream',
    what: 'a will or delayed message is retried in the new shard of its topic, although the old one has it',
    from: 462,
    file: `${BROKER}/storage/log/find-earlier-attempt.ts`,
    changes: [['producer.shard = shard;', '']],
  },
  {
    name: 'offline-misses-new-stream',
    what: 'a session that was offline when a stream was added does not read that stream',
    from: 401,
    timing: 11,
    file: `${BROKER}/storage/log/unread-offset-tracker.ts`,
    changes: [['return since.length < ends.length ?', 'return since.length > ends.length ?']],
  },
  {
    name: 'adopts-before-refused',
    what: 'sessions are adopted from a broker that is not fenced yet',
    from: 63,
    file: `${CLUSTER}/broker-membership.ts`,
    changes: [
      [
        'for (const storage of storages)\n      await storage.fence(',
        'for (const storage of [])\n      await storage.fence(',
      ],
    ],
  },
  {
    name: 'handshakes-die-with-their-machine',
    what: 'in-flight QoS 2 state is lost with the machine that owned the session',
    from: 1018,
    timing: 11,
    file: `${MIGRATION}/session-receiver.ts`,
    changes: [['recovered: logged, saved });', 'recovered: undefined, saved });']],
  },
  {
    name: 'floor-not-lowered',
    what: 'the log is trimmed past the cursor of a session that has just arrived',
    from: 12,
    file: `${CLUSTER}/low-watermarks.ts`,
    changes: [
      ['while (positions.length > 0 &&', 'while (positions.length < 0 &&'],
      [
        'await this.publish(lowest(needed, lowest(this.#loweredBefore, this.#lowered)));',
        'await this.publish(needed);',
      ],
    ],
  },
  {
    name: 'handed-out-over-a-gap',
    what: 'a broker dispatches its own messages before earlier messages of its peers',
    seconds: 1,
    file: `${BROKER}/storage/log/ordered-log-dispatcher.ts`,
    changes: [['if (at.offset === dispatched.endOf(at.shard)) {', 'if (at.offset >= dispatched.endOf(at.shard)) {']],
  },
  {
    name: 'stale-page',
    what: 'a page that arrives late is dispatched, although its records already were',
    from: 70,
    seconds: 1,
    file: `${BROKER}/storage/log/ordered-log-dispatcher.ts`,
    changes: [["if (at.offset < this.#deps.dispatched.endOf(at.shard)) return 'taken';", '']],
  },
  {
    name: 'gap-before-page',
    what: 'a page is dispatched although the records before it are missing',
    from: 70,
    seconds: 1,
    file: `${BROKER}/storage/log/ordered-log-dispatcher.ts`,
    changes: [['const isNext = page.from <= this.#deps.dispatched.endOf(this.#shard);', 'const isNext = true;']],
  },
  {
    name: 'outdated-feed-filter',
    what: 'a session moves to a broker whose feed omits its messages, and the broker does not read them',
    from: 70,
    file: `${BROKER}/storage/log/ordered-log-dispatcher.ts`,
    changes: [
      ['page.filter.version < (feedFilterOf(shard)?.version ?? Number.POSITIVE_INFINITY)', '!feedFilterOf(shard)'],
    ],
  },
  {
    name: 'will-without-producer',
    what: 'a will that two brokers publish is delivered twice',
    from: 6,
    file: `${BROKER}/publishing/will/will-publisher.ts`,
    changes: [
      [
        'const { clientId, born } = session;',
        'const { clientId } = session; const born = this.#deps.clock.wallTime();',
      ],
    ],
  },
  {
    name: 'assigned-messages-lost',
    what: 'unacknowledged messages of group members on a dead broker are not redelivered',
    from: 27,
    file: `${BROKER}/share-groups/members/remote-members.ts`,
    changes: [
      [
        "for (const forwarding of forwardings) this.#end(forwarding, 'returned');",
        "for (const forwarding of forwardings) this.#end(forwarding, 'done');",
      ],
    ],
  },
  {
    name: 'key-moves-early',
    what: 'a key moves to another member while its messages are in flight',
    from: 100_001,
    file: `${BROKER}/share-groups/dispatch/key-order.ts`,
    changes: [['if (inflight === 0) return false;', 'if (inflight >= 0) return false;']],
  },
  {
    name: 'retry-overtaken',
    what: 'a later message of a key is handled before the retry of a rejected one',
    from: 100_500,
    file: `${BROKER}/share-groups/dispatch/key-order.ts`,
    changes: [['return this.isSerial ||', 'return false ||']],
  },
  {
    name: 'open-messages-recorded',
    what: 'the next coordinator of a share group skips the messages that were open',
    from: 100_502,
    file: `${BROKER}/share-groups/dispatch/acked-offset-tracker.ts`,
    changes: [['left[shard]?.push(offset);', 'left[shard]?.includes(offset);']],
  },
  {
    name: 'suspects-counted',
    what: 'messages in flight beside a poison message become dead letters',
    from: 100_005,
    file: `${BROKER}/share-groups/jobs/delivery-failures.ts`,
    changes: [
      [
        '...(suspects === 1 ? attempted : failed), ...(isFirst ? { isolationMs: 0 } : { batchMax, isolationMs })',
        '...attempted',
      ],
    ],
  },
  {
    name: 'report-omits-inflight',
    what: 'the messages in flight from a delegated shard are lost with its broker',
    from: 100_007,
    timing: 1,
    file: `${BROKER}/share-groups/dispatch/share-backlog.ts`,
    changes: [['left.add(at.offset);', 'left.delete(at.offset);']],
  },
  {
    name: 'group-passes-barrier',
    what: 'a share group reads new shards before a peer has finished the old ones',
    from: 100_027,
    file: `${BROKER}/share-groups/dispatch/share-backlog.ts`,
    changes: [['!this.hasFinished(other)', 'false']],
  },
  {
    name: 'group-begins-anew',
    what: 'the next coordinator of a share group loses the queued messages',
    from: 34,
    file: `${BROKER}/share-groups/coordinator/group-coordinator.ts`,
    changes: [
      [
        '(await this.#inTurn(name, () => cursors.find(consumer))) ?? since',
        '(await cursors.find(consumer).then(() => undefined)) ?? since',
      ],
    ],
  },
  {
    name: 'exclusive-for-two',
    from: 5,
    what: 'an exclusive filter is granted although another client owns it',
    file: `${CLUSTER}/exclusive-subscription-locks.ts`,
    changes: [['return !this.#deps.cluster.mayAct(holder.broker) &&', 'return']],
  },
  {
    name: 'suback-before-confirmed',
    what: 'SUBACK is sent before the peers know the filter',
    seconds: 1,
    from: 4,
    file: `${CLUSTER}/filter-announcer.ts`,
    changes: [['this.announcing++;', 'if (peers.length > 0) return KNOWN_BY_ALL;']],
  },
  {
    name: 'puback-before-confirmed',
    what: 'PUBACK is sent before the brokers of connected subscribers have the message',
    seconds: 1,
    file: `${CLUSTER}/forward-to-peers.ts`,
    changes: [
      [
        'for (const peer of receivers) peer.sendMessage(frame, settled);',
        'for (const peer of receivers) { peer.sendMessage(frame, () => {}); settled(); }',
      ],
    ],
  },
  {
    name: 'filters-taken-back-early',
    what: 'the old broker of a session withdraws its filters before the new broker has announced them to all peers',
    from: 4,
    seconds: 1,
    file: `${MIGRATION}/session-fetcher.ts`,
    changes: [['void announced.then(taken, taken);', 'void announced, taken();']],
  },
  {
    name: 'given-before-settled',
    what: 'a session migrates while messages of its client are still being stored',
    seconds: 1,
    file: `${MIGRATION}/session-sender.ts`,
    changes: [
      ['await waitUntil(clock, () => !isStoring(),', 'await waitUntil(clock, () => !isStoring() || true,'],
      ['await pendingWrites.settled(clientId);', ''],
      [
        'await this.#deps.pendingWrites.settled(session.clientId);',
        '',
        `${BROKER}/engine/session-lifecycle/session-lifecycle.ts`,
      ],
    ],
  },
  {
    name: 'record-without-revision',
    what: 'a session record is overwritten regardless of concurrent writes',
    from: 2,
    file: `${BROKER}/sessions/state/session-store.ts`,
    changes: [
      [
        "condition(this.#prefix + clientId, 'modRevision', '==', revision)",
        "condition(this.#prefix, 'modRevision', '==', revision * 0)",
      ],
    ],
  },
  {
    name: 'late-write-is-anothers',
    what: 'a broker mistakes its own write for that of a peer when the metadata applies it late',
    from: 31,
    file: `${BROKER}/sessions/state/session-record-writer.ts`,
    changes: [['const DOUBTFUL_ATTEMPTS = 2;', 'const DOUBTFUL_ATTEMPTS = 1;']],
  },
  {
    name: 'repeated-frames-count',
    what: 'messages resent after a broken connection are applied twice',
    from: 15,
    seconds: 1,
    file: `${CLUSTER}/peer-connection.ts`,
    changes: [
      ['this.#confirm(applied);\n    this.#acknowledged', 'void applied;\n    this.#acknowledged'],
      [
        "throw new MqttError('PROTOCOL_ERROR', 'the peer acknowledged more frames than were sent');",
        'applied = this.#applied + this.#length;',
        `${CLUSTER}/frame-resend-buffer.ts`,
      ],
    ],
  },
  {
    name: 'frames-of-the-dead',
    what: 'messages from a deregistered broker are still applied',
    from: 7,
    seconds: 1,
    file: `${CLUSTER}/peer-connection-pool.ts`,
    changes: [['peer.dismiss();\n      this.#deps.onPeerLeft(peer);', 'this.#deps.onPeerLeft(peer);']],
  },
  {
    name: 'expired-removed-blindly',
    what: 'an expired retained message is removed although a newer one has replaced it',
    from: 8,
    timing: 3,
    seconds: 1,
    file: `${BROKER}/storage/log/compacted-shard-cache.ts`,
    changes: [['records, { ifEnd: parseOffset(this.mirroredTo) });', 'records, {});']],
  },
  {
    name: 'retained-not-awaited',
    what: 'a subscription does not wait for retained messages in flight on other brokers',
    seconds: 1,
    from: 46,
    file: `${BROKER}/publishing/retained/retained-store.ts`,
    changes: [['Promise.all([this.#awaitPeerWrites(), ', "Promise.all(['all', "]],
  },
  {
    name: 'older-retained-last',
    what: 'a subscriber receives an older retained message after a new message',
    from: 4,
    seconds: 1,
    file: `${BROKER}/publishing/retained/session-order.ts`,
    changes: [['if (this.held.add(live)) return true;', '']],
  },
  {
    name: 'both-give-up',
    what: 'neither of two concurrent CONNECTs with one client id succeeds',
    seconds: 1,
    file: `${CLUSTER}/session-takeover.ts`,
    changes: [['own > ticket || (own === ticket && epoch > from.epoch)', 'epoch > 0']],
  },
  {
    name: 'cursor-without-generation',
    what: 'the previous owner of a session moves its cursor after a migration',
    seconds: 1,
    file: `${BROKER}/sessions/state/cursor-committer.ts`,
    changes: [['const { consumer, generation } = owner;', 'const { consumer } = owner; const generation = undefined;']],
  },
  {
    name: 'registration-by-wall-clock',
    what: 'a broker checks the expiry of its registration against the wrong clock, and ignores its peers',
    from: 31,
    file: `${CLUSTER}/broker-membership.ts`,
    changes: [
      [
        'return this.#renewer.heldUntil;',
        'return { nowMs: this.#renewer.heldUntil.wallMs, wallMs: Number.POSITIVE_INFINITY };',
      ],
      [
        'else if (type === FrameType.removed) this.#joined.removed();',
        'else if (type === FrameType.removed) void 0;',
        `${CLUSTER}/cluster-facade.ts`,
      ],
    ],
  },
  {
    name: 'shards-by-topic',
    what: 'the messages of one publisher go to several message shards',
    from: 351,
    file: `${BROKER}/publishing/publish/publish-path.ts`,
    changes: [['this.#shardOf(audience, message.publisherId);', 'this.#shardOf(audience, message.topicName);']],
  },
  {
    name: 'new-shards-overtake',
    what: 'after a raise, a session reads the new message shards before it has finished the old ones',
    from: 351,
    file: `${BROKER}/storage/log/message-shards.ts`,
    changes: [['< (this.#generations[later] ?? 0);', '< 0;']],
  },
  {
    name: 'queue-waits-for-worker',
    what: 'a new coordinator resumes a declared queue only when a worker joins it',
    from: 150_001,
    timing: 7,
    file: `${BROKER}/share-groups/queues/queue-reconciler.ts`,
    changes: [
      ["this.#coordinate(record, 'known');", "if (record.state !== 'active') this.#coordinate(record, 'known');"],
    ],
  },
  {
    name: 'log-of-the-dead-stays',
    what: 'the session log of a stopped broker is never removed',
    seconds: 5,
    file: `${MIGRATION}/orphan-session-adoption.ts`,
    changes: [['await sessionLogs.remove(epoch);', 'void sessionLogs;']],
  },
  {
    name: 'retained-elsewhere-missed',
    what: 'a broker misses some retained messages that were published on its peers',
    seconds: 5,
    file: `${BROKER}/storage/log/compacted-shard-cache.ts`,
    changes: [
      [
        'if (appliedEarly < offset) this.#mirror.onRecord(record);',
        'if (offset % 3 > 0) this.#mirror.onRecord(record);',
      ],
    ],
  },
  {
    name: 'late-ack-undoes-rewind',
    what: 'a late acknowledgement moves the cursor of a rewound session forward again',
    from: 10_012,
    seconds: 5,
    file: `${BROKER}/sessions/delivery/durable-inflight.ts`,
    changes: [["{ ...entry, kind: 'direct', at: undefined, stage: 'released',", "{ ...entry, stage: 'released',"]],
  },
  {
    name: 'rewind-reuses-packet-id',
    what: 'a rewind drops an open QoS 2 handshake, so the client treats the next message with its id as a duplicate',
    from: 10_020,
    seconds: 5,
    file: `${BROKER}/sessions/delivery/durable-inflight.ts`,
    changes: [
      ['if (qos === 1) continue;', 'if (qos > 0) continue;'],
      // The cycle of ids would reach the dropped one only after the run.
      ['return this.#ids.allocate();', 'for (let id = 1; ; id++) if (!this.#entries.has(id)) return id;'],
    ],
  },
  {
    name: 'consumer-shares-page',
    what: 'consume() yields the payloads of a cached page, so a consumer changes them for other readers',
    from: 401,
    file: `${BROKER}/publishing/streams/in-process-consumers.ts`,
    changes: [['copyOut.content(message);', '{ ...copyOut.content(message), payload: message.payload };']],
  },
];
