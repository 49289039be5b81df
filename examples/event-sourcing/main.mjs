// Runs ten withdrawals at once, then restarts and prints the events that are not on a statement yet.

import { startJournal } from 'robustmq/journal-engine';
import { Accounts } from './accounts.mjs';

const journal = await startJournal({ directory: './data' });
const accounts = new Accounts(journal.storage);
const account = await accounts.open('savings');
await accounts.deposit(account, 100);
const results = await Promise.all(Array.from({ length: 10 }, () => accounts.withdraw(account, 30)));
console.log(`${results.filter(Boolean).length} of 10 concurrent withdrawals succeeded`);
await journal.close();

const { storage } = await startJournal({ directory: './data' });
const { balance, version } = await new Accounts(storage).load(account);
console.log(`balance after a restart: ${balance}`);

const [committed] = await storage.committedOffsets('statements');
for await (const { offset, payload } of storage.follow(account, { from: committed?.offset })) {
  const { type, amount } = JSON.parse(payload);
  console.log(`statement: ${type} ${amount}`);
  await storage.commitOffsets('statements', [{ shard: account, offset: offset + 1 }]);
  if (offset + 1 === version) break; // a service would keep following
}
await storage.close();
