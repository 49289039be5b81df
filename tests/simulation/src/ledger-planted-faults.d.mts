import type { PlantedFault } from './planted-faults.mjs';

export const LEDGER_PLANTED_FAULTS: readonly PlantedFault[];
