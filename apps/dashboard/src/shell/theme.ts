import { effect, signal } from '@preact/signals';
import { readStored, writeStored } from '../data/browser-storage.js';

export const THEMES = [
  ['system', 'System'],
  ['light', 'Light'],
  ['dark', 'Dark'],
] as const;
type Theme = (typeof THEMES)[number][0];

const KEY = 'robustmq.theme';

export const theme = signal<Theme>(THEMES.find(([name]) => name === readStored(KEY))?.[0] ?? 'system');

effect(() => {
  document.documentElement.dataset['theme'] = theme.value;
});

export function setTheme(chosen: Theme): void {
  theme.value = chosen;
  writeStored(KEY, chosen);
}
