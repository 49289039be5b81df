import { Duplex } from 'node:stream';

/** Creates two connected streams. The equivalent in node:stream requires Node 22. */
export function duplexPair(): [Duplex, Duplex] {
  const ends: [Duplex, Duplex] = [endOf(() => ends[1]), endOf(() => ends[0])];
  return ends;
}

function endOf(other: () => Duplex): Duplex {
  return new Duplex({
    read() {},
    write(chunk, _encoding, written) {
      other().push(chunk);
      written();
    },
    final(finished) {
      other().push(null);
      finished();
    },
  });
}
