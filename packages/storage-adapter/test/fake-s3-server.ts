// A minimal in-process object store, for responses that a real one rarely returns.

import { createHash } from 'node:crypto';
import http from 'node:http';
import type net from 'node:net';
import { buffer } from 'node:stream/consumers';

interface StoredObject {
  readonly body: Buffer;
  readonly modifiedMs: number;
}

export interface Answer {
  readonly status: number;
  /** The code of an error, such as `AccessDenied`. */
  readonly error?: string;
  readonly body?: string | Buffer;
  readonly headers?: Readonly<Record<string, string>>;
}

export interface Question {
  readonly method: string;
  /** The object key; empty for bucket requests. */
  readonly key: string;
  /** The region for which the request was signed. */
  readonly region: string | undefined;
  readonly hasDigest: boolean;
  /** The normal response. The request has already been executed. */
  readonly answer: Answer;
}

/** `lost`: the connection closes without a response. `silent`: it stays open without a response. */
export type Fault = Answer | 'lost' | 'silent' | undefined;

export class SmallS3 implements AsyncDisposable {
  readonly objects = new Map<string, StoredObject>();
  readonly questions: Question[] = [];
  /** How far the store's clock is ahead of this machine's, in milliseconds. */
  aheadMs = 0;
  /** Called after a request was executed. Returns a replacement response. */
  fault: (question: Question) => Fault = () => undefined;
  readonly #server: http.Server;

  private constructor() {
    this.#server = http.createServer((request, response) => void this.#answer(request, response));
  }

  static async start(): Promise<SmallS3> {
    const store = new SmallS3();
    await new Promise<void>((resolve) => store.#server.listen(0, '127.0.0.1', resolve));
    return store;
  }

  /** For openS3Storage() and S3ObjectStore.load(). */
  get options() {
    const { port } = this.#server.address() as net.AddressInfo; // it listens on TCP
    const credentials = { accessKeyId: 'key', secretAccessKey: 'secret' };
    return { bucket: 'messages', endpoint: `http://127.0.0.1:${port}`, credentials, prefix: 'p/' };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const closed = new Promise((resolve) => this.#server.close(resolve));
    this.#server.closeAllConnections();
    await closed;
  }

  async #answer(request: http.IncomingMessage, response: http.ServerResponse): Promise<void> {
    const { pathname, searchParams } = new URL(request.url ?? '', 'http://store');
    const key = decodeURIComponent(pathname.split('/').slice(2).join('/'));
    const { method = '' } = request;
    const asked = { method, key, headers: request.headers, searchParams, body: await buffer(request) };
    const region = request.headers.authorization?.split('/')[2];
    const hasDigest = request.headers['content-md5'] === createHash('md5').update(asked.body).digest('base64');
    const question = { method, key, region, hasDigest, answer: this.#carryOut(asked) };
    this.questions.push(question);
    const fault = this.fault(question);
    if (fault === 'silent') return;
    if (fault === 'lost') {
      request.socket.destroy();
      return;
    }
    const { status, error, body = '', headers = {} } = fault ?? question.answer;
    response.writeHead(status, { ...headers, date: new Date(this.#now()).toUTCString() });
    const message = body === '' ? 'no' : body;
    response.end(error === undefined ? body : `<Error><Code>${error}</Code><Message>${message}</Message></Error>`);
  }

  #carryOut(asked: {
    readonly method: string;
    readonly key: string;
    readonly headers: http.IncomingHttpHeaders;
    readonly searchParams: URLSearchParams;
    readonly body: Buffer;
  }): Answer {
    const { method, key, headers, searchParams, body } = asked;
    if (Buffer.byteLength(key) > 1024) return { status: 400, error: 'KeyTooLongError' };
    if (method === 'POST' && searchParams.has('delete')) return this.#deleteMany(headers, body);
    if (key === '') return { status: 200, body: this.#list(searchParams) };
    const found = this.objects.get(key);
    switch (method) {
      case 'PUT':
        if (headers['if-none-match'] === '*' && found) return { status: 412, error: 'PreconditionFailed' };
        this.objects.set(key, { body, modifiedMs: this.#now() });
        return { status: 200 };
      case 'GET':
        return found ? { status: 200, body: found.body } : { status: 404, error: 'NoSuchKey' };
      default:
        this.objects.delete(key);
        return { status: 204 };
    }
  }

  /** As documented for S3, a request without Content-MD5 is rejected. */
  #deleteMany(headers: http.IncomingHttpHeaders, body: Buffer): Answer {
    if (headers['content-md5'] !== createHash('md5').update(body).digest('base64'))
      return { status: 400, error: 'MissingContentMD5' };
    for (const [, key = ''] of body.toString().matchAll(/<Key>(.*?)<\/Key>/g)) this.objects.delete(key);
    return { status: 200, body: '<DeleteResult></DeleteResult>' };
  }

  #list(query: URLSearchParams): string {
    const [prefix, after] = [query.get('prefix') ?? '', query.get('start-after') ?? ''];
    const keys = [...this.objects.keys()].filter((key) => key.startsWith(prefix) && key > after).sort();
    const contents = keys.slice(0, Number(query.get('max-keys') ?? 1000)).map((key) => {
      const { body, modifiedMs } = this.objects.get(key) as StoredObject; // just listed
      const modified = new Date(modifiedMs).toISOString();
      return `<Contents><Key>${key}</Key><LastModified>${modified}</LastModified><Size>${body.length}</Size></Contents>`;
    });
    return `<ListBucketResult><IsTruncated>false</IsTruncated>${contents.join('')}</ListBucketResult>`;
  }

  #now(): number {
    return Date.now() + this.aheadMs;
  }
}
