// Opens the dashboard of a built server, logged in as its operator.
import type { Browser, Page } from 'playwright-core';
import { eventually } from '../../e2e/src/eventually.js';
import { runCommand } from '../../e2e/src/server-process.js';
import { open } from './browser.js';

export interface Operator {
  /** Opens a view, such as `access?of=rules`, in a new tab. */
  view(name: string): Promise<Page>;
  /** Calls the HTTP API, as a second administrator would. */
  // biome-ignore lint/suspicious/noExplicitAny: each route answers something else, which the tests compare
  api(method: string, path: string, data?: object): Promise<any>;
  close(): Promise<void>;
}

/** `args` select the node, as they do for a command. */
export async function logIn(browser: Browser, args: readonly string[]): Promise<Operator> {
  const { stdout, stderr } = await runCommand(['dashboard', ...args]);
  const [link] = /http\S+/.exec(stdout) ?? [];
  if (link === undefined) throw new Error(`no login link: ${stderr}`);
  const { origin } = new URL(link);
  const { page: first } = await open(browser, origin, { width: 1280, theme: 'light' });
  const context = first.context();
  await first.goto(link);
  await first.getByRole('navigation').first().waitFor();
  await first.close();
  return {
    view: async (name) => {
      // Each tab has an event stream, and a browser opens only six connections to a host.
      for (const page of context.pages()) await page.close();
      const page = await context.newPage();
      await page.goto(`${origin}/#/${name}`);
      return page;
    },
    // The setup of a test can exceed a user's limit of requests.
    api: (method, path, data) =>
      eventually(async () => {
        const response = await context.request.fetch(`${origin}/api/v2${path}`, { method, data, maxRetries: 1 });
        if (response.status() === 429) throw new Error(await response.text());
        return response.json();
      }),
    close: () => context.close(),
  };
}

export const button = (page: Page, name: string) => page.getByRole('button', { name, exact: true });

export const shows = (page: Page, text: string) => page.getByText(text).first().waitFor();

/** Delays each further response to the page. */
export async function addLatency(page: Page, latency: number): Promise<void> {
  const session = await page.context().newCDPSession(page);
  await session.send('Network.enable');
  await session.send('Network.emulateNetworkConditions', {
    offline: false,
    latency,
    downloadThroughput: -1,
    uploadThroughput: -1,
  });
}

/** Clicks twice at one position, as a double click does, and lets the page react in between. */
export async function slowDoubleClick(page: Page, name: string, between: () => Promise<unknown>): Promise<void> {
  await button(page, name).click();
  await between();
  await page.mouse.down({ clickCount: 2 });
  await page.mouse.up({ clickCount: 2 });
}
