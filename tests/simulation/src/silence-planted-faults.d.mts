import type { PlantedFault } from './planted-faults.mjs';

export const SILENCE_PLANTED_FAULTS: readonly PlantedFault[];
