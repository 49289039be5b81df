/** Tells the listeners to delay TLS handshakes while logins are queued. It is on while any source is congested. */
export class LoginBackpressure {
  readonly #congested = new Set<object>();
  readonly #watchers = new Set<() => void>();

  get isOn(): boolean {
    return this.#congested.size > 0;
  }

  report(source: object, { isCongested }: { readonly isCongested: boolean }): void {
    const wasOn = this.isOn;
    if (isCongested) this.#congested.add(source);
    else this.#congested.delete(source);
    if (this.isOn !== wasOn) for (const watcher of this.#watchers) watcher();
  }

  /** Calls `onChange` whenever `isOn` changes. Returns a function that stops the calls. */
  watch(onChange: () => void): () => void {
    this.#watchers.add(onChange);
    return () => void this.#watchers.delete(onChange);
  }
}
