import { effect, signal } from '@preact/signals';

export const THEMES = [
  ['system', 'System'],
  ['light', 'Light'],
  ['dark', 'Dark'],
] as const;
type Theme = (typeof THEMES)[number][0];

const KEY = 'robustmq.theme';

export const theme = signal<Theme>(stored());

effect(() => {
  document.documentElement.dataset['theme'] = theme.value;
});

export function setTheme(chosen: Theme): void {
  theme.value = chosen;
  try {
    localStorage.setItem(KEY, chosen);
  } catch {
    // If the browser blocks storage, the choice lasts until the page is closed.
  }
}

function stored(): Theme {
  try {
    const known = localStorage.getItem(KEY);
    return THEMES.find(([name]) => name === known)?.[0] ?? 'system';
  } catch {
    return 'system';
  }
}
