/**
 * Ignores the second click of a double click, and a held Enter key. The first may have replaced a button by its
 * confirmation, or removed a row, so that the second would act on something that the user has not seen.
 * A button that only navigates, and is meant to be pressed repeatedly, has `data-repeatable`.
 */
export function ignoreRepeatedActivation(): void {
  const ignore = (event: Event, selector: string): void => {
    if (!(event.target instanceof Element) || event.target.closest(selector) === null) return;
    if (event.target.closest('[data-repeatable]') !== null) return;
    event.preventDefault();
    event.stopPropagation();
  };
  addEventListener('click', (event) => event.detail > 1 && ignore(event, 'button, td a, .sure'), { capture: true });
  addEventListener(
    'keydown',
    (event) => event.repeat && event.key === 'Enter' && ignore(event, 'button, input, select'),
    {
      capture: true,
    },
  );
}
