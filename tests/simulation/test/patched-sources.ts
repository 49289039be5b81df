import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { BACKUP_PLANTED_FAULTS } from '../src/backup-planted-faults.mjs';
import { BRIDGE_PLANTED_FAULTS } from '../src/bridge-planted-faults.mjs';
import { BROKER_PLANTED_FAULTS } from '../src/broker-planted-faults.mjs';
import { JOIN_PLANTED_FAULTS } from '../src/join-planted-faults.mjs';
import { JOURNAL_PLANTED_FAULTS } from '../src/journal-planted-faults.mjs';
import { LEDGER_PLANTED_FAULTS } from '../src/ledger-planted-faults.mjs';
import { ONE_BROKER_PLANTED_FAULTS } from '../src/one-broker-planted-faults.mjs';
import { ORDER_PLANTED_FAULTS } from '../src/order-planted-faults.mjs';
import { PLANTED_FAULTS, type PlantedFault } from '../src/planted-faults.mjs';
import { SIDE_BY_SIDE_PLANTED_FAULTS } from '../src/side-by-side-planted-faults.mjs';
import { SILENCE_PLANTED_FAULTS } from '../src/silence-planted-faults.mjs';

export const FAULTS = [
  ...PLANTED_FAULTS,
  ...JOURNAL_PLANTED_FAULTS,
  ...BROKER_PLANTED_FAULTS,
  ...ONE_BROKER_PLANTED_FAULTS,
  ...SIDE_BY_SIDE_PLANTED_FAULTS,
  ...BACKUP_PLANTED_FAULTS,
  ...LEDGER_PLANTED_FAULTS,
  ...ORDER_PLANTED_FAULTS,
  ...JOIN_PLANTED_FAULTS,
  ...BRIDGE_PLANTED_FAULTS,
  ...SILENCE_PLANTED_FAULTS,
];

/**
 * Applies the changes in order, as the bundler does, and returns the text of each changed file by its absolute path.
 * Throws if a change does not match exactly once.
 */
export function patchedSources({ name, file, changes }: PlantedFault): Map<string, string> {
  const sources = new Map<string, string>();
  for (const [original, planted, changed = file] of changes) {
    const path = fileURLToPath(new URL(`../../../${changed}`, import.meta.url));
    const parts = (sources.get(path) ?? readFileSync(path, 'utf8')).split(original);
    if (parts.length !== 2) throw new Error(`${name}: ${changed} has ${parts.length - 1} matches of: ${original}`);
    sources.set(path, parts.join(planted));
  }
  return sources;
}
