/**
 * Stands for any dependency of code that only declares routes or metrics. Every property and every call returns the
 * placeholder, and as a list it has one item, so that optional parts are declared too.
 */
export const placeholder = new Proxy(() => {}, {
  apply: () => placeholder,
  get(_, key) {
    if (key === Symbol.iterator) return () => [placeholder].values();
    return key === Symbol.toPrimitive ? () => 1 : placeholder;
  },
});
