import type { PlantedFault } from './planted-faults.mjs';

export const BACKUP_PLANTED_FAULTS: readonly PlantedFault[];
