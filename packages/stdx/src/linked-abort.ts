import { onAbort } from './on-abort.js';

/** The controllers that abort with each signal. They share one listener, because Node warns of more than ten. */
const dependents = new WeakMap<AbortSignal, Set<AbortController>>();

function dependentsOf(source: AbortSignal): Set<AbortController> {
  const known = dependents.get(source);
  if (known !== undefined) return known;
  const controllers = new Set<AbortController>();
  dependents.set(source, controllers);
  onAbort(source, () => {
    for (const controller of controllers) controller.abort(source.reason);
  });
  return controllers;
}

/**
 * A controller that also aborts with any of its sources, until it is disposed of. Use it for work that repeats: on
 * Node 20, each AbortSignal.any() leaves a reference in its sources for as long as they live.
 */
export class LinkedAbortController extends AbortController implements Disposable {
  readonly #links: Set<AbortController>[] = [];

  constructor(...sources: readonly (AbortSignal | undefined)[]) {
    super();
    for (const source of sources) {
      if (source?.aborted) this.abort(source.reason);
      else if (source !== undefined) this.#links.push(dependentsOf(source).add(this));
    }
  }

  [Symbol.dispose](): void {
    for (const controllers of this.#links) controllers.delete(this);
  }
}
