// Memory that lets a fast download pass while slow ones hold the budget.
//
// A download that has begun cannot give its memory back, and the speed of a client is unknown until it has received a
// large message. Such a client therefore gets only a trial: at most half of the free memory, and one download at a time
// for each power of two in size. However many slow devices fetch files of one size, they take a single trial.

export interface SizedDownload {
  readonly bytes: number;
}

const sizeClassOf = ({ bytes }: SizedDownload): number => Math.ceil(Math.log2(bytes));

export class DownloadReserve {
  readonly #downloads = new Set<SizedDownload>();
  /** By size class. */
  readonly #trials = new Map<number, SizedDownload>();
  #freeBytes: number;

  constructor(bytesMax: number) {
    this.#freeBytes = bytesMax;
  }

  has(download: SizedDownload): boolean {
    return this.#downloads.has(download);
  }

  /** Returns whether a client may begin the download, or join it. */
  admit(download: SizedDownload, { isFast }: { readonly isFast: boolean }): boolean {
    const freeBytes = this.#freeBytes + (this.has(download) ? download.bytes : 0);
    const trial = this.#trials.get(sizeClassOf(download));
    if (trial === download) return true;
    const fits = isFast ? download.bytes <= freeBytes : trial === undefined && download.bytes <= freeBytes / 2;
    if (!fits) return false;
    if (!isFast) this.#trials.set(sizeClassOf(download), download);
    this.#downloads.add(download);
    this.#freeBytes = freeBytes - download.bytes;
    return true;
  }

  /** Returns whether the download had memory of the reserve. */
  release(download: SizedDownload): boolean {
    if (!this.#downloads.delete(download)) return false;
    if (this.#trials.get(sizeClassOf(download)) === download) this.#trials.delete(sizeClassOf(download));
    this.#freeBytes += download.bytes;
    return true;
  }
}
