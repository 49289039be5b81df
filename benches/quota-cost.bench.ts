// Measures the instructions per message that a quota adds if it is never reached.

import { compareInstructions } from './instructions.js';
import type { BenchContext, Report } from './section.js';

const LIMITS = {
  messagesPerSecond: 100_000,
  bytesPerSecond: 2 ** 27,
  storedBytesPerDay: 2 ** 40,
  connectionsMax: 1000,
  sessionsMax: 1000,
};

export async function run({ scratch }: BenchContext): Promise<Report> {
  const configurations = { 'No quota': {}, 'A quota with all five limits': { quotas: { users: LIMITS } } };
  return { markdown: await compareInstructions(configurations, scratch) };
}
