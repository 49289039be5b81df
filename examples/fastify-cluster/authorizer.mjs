// A device may use only the topics of its rooms. devices.json stands in for your database.

import { readFile } from 'node:fs/promises';

async function authorize({ username }, topic) {
  const devices = JSON.parse(await readFile('devices.json', 'utf8'));
  const rooms = devices[username]?.rooms ?? [];
  return rooms.some((room) => topic.startsWith(`rooms/${room}/`)) ? 'allow' : 'deny';
}

export const authorizer = { mayPublish: authorize, maySubscribe: authorize };
