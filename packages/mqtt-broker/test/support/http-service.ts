import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';

export interface Served extends AsyncDisposable {
  readonly url: string;
  close(): Promise<void>;
}

/** Starts a local HTTP service that responds through `answer`. */
export async function serve(answer: (request: IncomingMessage, response: ServerResponse) => void): Promise<Served> {
  const server = createServer(answer);
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const address = server.address();
  const close = (): Promise<void> => {
    server.closeAllConnections();
    return new Promise((resolve) => server.close(() => resolve()));
  };
  return {
    url: `http://127.0.0.1:${typeof address === 'object' ? address?.port : 0}/auth`,
    close,
    [Symbol.asyncDispose]: close,
  };
}

/** Parses the request body as JSON. */
export async function questionOf(request: IncomingMessage): Promise<Record<string, unknown>> {
  let text = '';
  for await (const chunk of request) text += chunk;
  return JSON.parse(text);
}
