/**
 * Moves the focus to the surrounding part of the page when the focused element is removed, such as the button of a
 * deleted row. Otherwise it falls to the body, and a user of the keyboard or a screen reader starts from the top.
 */
export function keepFocusInPage(): void {
  let path: readonly HTMLElement[] = [];
  addEventListener('focusin', (event) => {
    path = event.composedPath().filter((target) => target instanceof HTMLElement);
  });
  new MutationObserver(() => {
    if (path[0]?.isConnected !== false || document.activeElement !== document.body) return;
    const part = path.find((one) => one.isConnected && one.matches('form, table, section, main'));
    const next = part ?? document.querySelector('main');
    if (next === null) return;
    if (!next.hasAttribute('tabindex')) next.tabIndex = -1;
    next.focus({ preventScroll: true });
  }).observe(document.body, { childList: true, subtree: true });
}
