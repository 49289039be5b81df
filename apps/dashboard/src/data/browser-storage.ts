// localStorage, which a browser may block. A value then lasts until the page is closed.

/** Returns '' if nothing is stored. */
export function readStored(key: string): string {
  try {
    return localStorage.getItem(key) ?? '';
  } catch {
    return '';
  }
}

export function writeStored(key: string, value: string): void {
  try {
    localStorage.setItem(key, value);
  } catch {
    // The caller keeps the value in memory.
  }
}
