import { signal } from '@preact/signals';

/** The browser's time, updated every second while the tab is visible. */
export const nowMs = signal(Date.now());
setInterval(() => {
  if (!document.hidden) nowMs.value = Date.now();
}, 1000);
