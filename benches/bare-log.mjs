// The least work that one Node process can do for a durable QoS 1 message: `node bare-log.mjs PORT DIRECTORY`.
//
// It is not a broker, and delivers nothing. It copies each PUBLISH into one buffer, writes that with O_DSYNC once per
// group, and acknowledges. Like the broker, it reads through libuv's handles instead of net.Socket. Its file is written
// in advance and reused, which gives the cheapest sync of a file system.

import { constants, fsyncSync, openSync, write, writeSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';

const [CONNECT, PUBLISH, SUBSCRIBE, PINGREQ, DISCONNECT] = [1, 3, 8, 12, 14];
const FILE_BYTES = 8 * 2 ** 20;
const PAGE_BYTES = 4096;
/** Far more than the messages that a workload has in flight. */
const GROUP_BYTES = 2 ** 20;

const { WriteWrap, streamBaseState, kReadBytesOrError, kLastWriteWasAsync } = process.binding('stream_wrap');
const request = new WriteWrap();
const input = Buffer.allocUnsafeSlow(65_536);

const file = join(process.argv[3], 'log');
const filler = openSync(file, 'w');
// Larger writes would leave large pages in the cache, of which each sync writes more.
for (let at = 0; at < FILE_BYTES; at += PAGE_BYTES) writeSync(filler, Buffer.alloc(PAGE_BYTES));
fsyncSync(filler);
const log = openSync(file, constants.O_WRONLY | constants.O_DSYNC);

const newGroup = () => ({ bytes: Buffer.allocUnsafeSlow(GROUP_BYTES), length: 0, handles: [], ids: [], count: 0 });
let [filling, syncing] = [newGroup(), newGroup()];
let isCommitting = false;
let position = 0;

const pubacks = Buffer.alloc(GROUP_BYTES, Buffer.from([0x40, 2, 0, 0]));
const onePuback = pubacks.subarray(0, 4);

function send(handle, bytes) {
  handle.writeBuffer(request, bytes);
  if (streamBaseState[kLastWriteWasAsync]) throw new Error('a client does not read, and the buffers are reused');
}

function commit() {
  [filling, syncing] = [syncing, filling];
  if (position + syncing.length > FILE_BYTES) position = 0;
  write(log, syncing.bytes, 0, syncing.length, position, acknowledge);
}

/** Consecutive messages of one client are acknowledged in one write. */
function acknowledge(error, written) {
  if (error || written !== syncing.length) throw error ?? new Error('a short write');
  position += written;
  const { handles, ids, count } = syncing;
  for (let i = 0, length = 0; i < count; i++) {
    pubacks[length + 2] = ids[i] >> 8;
    pubacks[length + 3] = ids[i];
    length += 4;
    if (i + 1 < count && handles[i + 1] === handles[i]) continue;
    send(handles[i], length === 4 ? onePuback : pubacks.subarray(0, length));
    length = 0;
  }
  syncing.count = syncing.length = 0;
  isCommitting = filling.count > 0;
  if (isCommitting) setImmediate(commit);
}

function store(handle, start, end) {
  const group = filling;
  for (let from = start, to = group.length, { bytes } = group; from < end; ) bytes[to++] = input[from++];
  group.length += end - start;
  const idOffset = start + 4 + input[start + 3];
  group.handles[group.count] = handle;
  group.ids[group.count++] = (input[idOffset] << 8) | input[idOffset + 1];
  if (!isCommitting) setImmediate(commit);
  isCommitting = true;
}

/** The workloads send packets of less than 130 bytes, and so few at a time that a read has only whole ones. */
function onRead() {
  const length = streamBaseState[kReadBytesOrError];
  if (length < 0) this.close();
  for (let start = 0, end; start < length; start = end) {
    end = start + 2 + input[start + 1];
    if (end > length || input[start + 1] > 127) throw new Error('a packet is large or incomplete');
    const type = input[start] >> 4;
    if (type === PUBLISH) store(this, start, end);
    else if (type === CONNECT) send(this, Buffer.from([0x20, 2, 0, 0]));
    else if (type === SUBSCRIBE) send(this, Buffer.from([0x90, 3, input[start + 2], input[start + 3], 1]));
    else if (type === PINGREQ) send(this, Buffer.from([0xd0, 0]));
    else if (type === DISCONNECT) this.close();
  }
}

const server = createServer().listen({ port: Number(process.argv[2]), host: '127.0.0.1', backlog: 4096 }, () => {
  server._handle.onconnection = (_status, handle) => {
    handle.onread = onRead;
    handle.setNoDelay(true);
    handle.useUserBuffer(input);
    handle.readStart();
  };
});
