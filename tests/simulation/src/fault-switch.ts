// Switches between planted faults at run time. bundle.mjs registers a listener for each source file that has faults.

type Listener = (fault: string | undefined) => void;

export const listeners: Listener[] = [];

/** Enables one planted fault, or none, and disables all others. */
export function plant(fault: string | undefined): void {
  for (const listener of listeners) listener(fault);
}
