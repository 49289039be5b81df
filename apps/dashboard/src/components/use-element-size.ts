import type { RefObject } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';

export interface Size {
  readonly width: number;
  readonly height: number;
}

/** Tracks the inner size of an element, which is zero until it is mounted. */
export function useSize<Part extends HTMLElement>(): [RefObject<Part | null>, Size] {
  const ref = useRef<Part | null>(null);
  const [size, setSize] = useState<Size>({ width: 0, height: 0 });
  useLayoutEffect(() => {
    const element = ref.current;
    if (!element) return;
    const measure = (): void =>
      setSize((before) => {
        const now = { width: element.clientWidth, height: element.clientHeight };
        return now.width === before.width && now.height === before.height ? before : now;
      });
    measure();
    const observer = new ResizeObserver(measure);
    observer.observe(element);
    return () => observer.disconnect();
  }, []);
  return [ref, size];
}
