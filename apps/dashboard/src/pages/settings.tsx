import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { ErrorText } from '../components/error-text.js';
import { change } from '../data/api-client.js';
import type { SettingList } from '../data/api-types.js';
import { usePolling } from '../data/use-polling.js';

/** The explicit settings of the node that serves the dashboard. */
export function Settings(): JSX.Element {
  const { data, error, refetch } = usePolling<SettingList>('/configs');
  const [status, setStatus] = useState('');
  const reload = async (): Promise<void> => {
    setStatus(await change('POST', '/configs/reload').catch((failed: Error) => failed.message));
    refetch();
  };
  return (
    <section>
      <div class="title">
        <h2>Settings{data && ` of node ${data.respondingNodeId}`}</h2>
        <button type="button" class="plain push" onClick={reload}>
          Reload configuration
        </button>
      </div>
      <p role="status">{status}</p>
      <ErrorText error={error} />
      {data?.items.length === 0 ? (
        <p class="dim">All settings have their default values.</p>
      ) : (
        <table class="stack">
          <thead>
            <tr>
              <th scope="col">Setting</th>
              <th scope="col">Value</th>
              <th scope="col">Source</th>
            </tr>
          </thead>
          <tbody>
            {data?.items.map(({ key, value, source }) => (
              <tr key={key}>
                <td class="setting-name">
                  <code>{key}</code>
                </td>
                <td data-t="Value">
                  <code>
                    <bdi>{value}</bdi>
                  </code>
                </td>
                <td class="dim" data-t="Source">
                  {source}
                </td>
              </tr>
            ))}
          </tbody>
        </table>
      )}
      <p class="dim">
        To list all settings, including defaults: <code>robust-server config print</code>
      </p>
    </section>
  );
}
