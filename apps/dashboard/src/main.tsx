import { render } from 'preact';
import { begin } from './data/login.js';
import { askOverview } from './data/overview.js';
import { App } from './shell/app.js';
import { showDirectionMarks } from './shell/escape-bidi.js';

if (!location.hash.startsWith('#in=')) askOverview();
showDirectionMarks();
render(<App />, document.body);
// Pasting a login link into an open tab changes only the fragment, so reload explicitly.
addEventListener('hashchange', () => location.hash.startsWith('#in=') && location.reload());
await begin();
