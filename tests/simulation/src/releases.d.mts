import type { ClusterJob, Release } from './simulator.mjs';

export function builtReleases(folder: string, options: { readonly rebuilds: boolean }): Promise<ClusterJob>;
export function plantedRelease(folder: string): Promise<Release>;
