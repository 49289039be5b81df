// Loaded with --import: every directory looks like NFS, and the process like one of the machine TEST_BOOT_ID.

import fs from 'node:fs';
import net from 'node:net';

const { readFile, statfs } = fs.promises;
fs.promises.statfs = async (path) => ({ ...(await statfs(path)), type: 0x6969 });
fs.promises.readFile = (path, options) =>
  path === '/proc/sys/kernel/random/boot_id' ? Promise.resolve(process.env.TEST_BOOT_ID) : readFile(path, options);

// A socket in the file system reaches no other machine.
const { connect } = net;
net.connect = (target, ...rest) => {
  const isForeign =
    typeof target === 'string' && target.includes('LOCK-') && !target.includes(process.env.TEST_BOOT_ID);
  return connect(isForeign ? `${target}-missing` : target, ...rest);
};
