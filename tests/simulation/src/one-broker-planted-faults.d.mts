import type { PlantedFault } from './planted-faults.mjs';

export const ONE_BROKER_PLANTED_FAULTS: readonly PlantedFault[];
