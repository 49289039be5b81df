import type { RefObject } from 'preact';
import { useCallback, useLayoutEffect, useState } from 'preact/hooks';

export interface VisibleRange {
  readonly from: number;
  readonly to: number;
  /** Scrolls a row into view, and focuses the element that matches the selector. */
  readonly focus: (index: number, selector: string) => void;
}

const MARGIN = 12;

/** Returns the range of visible rows in a virtualized list, so that only those are rendered. */
export function useVirtualList(box: RefObject<HTMLElement | null>, count: number, rowHeight: number): VisibleRange {
  const [{ from, to }, setRange] = useState({ from: 0, to: 60 });
  const measure = useCallback((): void => {
    const element = box.current;
    if (!element) return;
    const first = Math.max(0, Math.floor(element.scrollTop / rowHeight) - MARGIN);
    const last = first + Math.ceil(element.clientHeight / rowHeight) + 2 * MARGIN;
    setRange((before) => (before.from === first && before.to === last ? before : { from: first, to: last }));
  }, [box, rowHeight]);
  const focus = (index: number, selector: string): void => {
    const element = box.current;
    if (!element) return;
    scrollToRow(element, index, rowHeight);
    measure();
    // Preact renders in a microtask, so the focus moves before the next key event is handled.
    queueMicrotask(() => element.querySelector<HTMLElement>(selector)?.focus());
  };
  useLayoutEffect(() => {
    const element = box.current;
    if (!element) return;
    measure();
    const observer = new ResizeObserver(measure);
    observer.observe(element);
    element.addEventListener('scroll', measure, { passive: true });
    return () => {
      observer.disconnect();
      element.removeEventListener('scroll', measure);
    };
  }, [box, measure]);
  return { from: Math.min(from, count), to: Math.min(to, count), focus };
}

/** Scrolls a row into view, below the list header. */
export function scrollToRow(element: HTMLElement, index: number, rowHeight: number): void {
  const top = index * rowHeight;
  if (top < element.scrollTop + rowHeight) element.scrollTop = top - rowHeight;
  else if (top + 2 * rowHeight > element.scrollTop + element.clientHeight) {
    element.scrollTop = top + 2 * rowHeight - element.clientHeight;
  }
}

/** Whether the device has a touch screen, which needs taller rows. */
export const isTouchScreen = matchMedia('(pointer: coarse)').matches;
