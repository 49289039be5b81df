import type { JSX, TargetedSubmitEvent } from 'preact';
import { Command } from '../components/copyable-command.js';
import { Input } from '../components/submit-form.js';
import { logIn, loginError } from '../data/login-state.js';
import { LogoSymbol } from '../shell/logo.js';

export function LoginPage(): JSX.Element {
  const submit = async (event: TargetedSubmitEvent<HTMLFormElement>): Promise<void> => {
    event.preventDefault();
    const form = new FormData(event.currentTarget);
    await logIn({ username: String(form.get('name')), password: String(form.get('password')) });
  };
  return (
    <main class="login">
      <LogoSymbol />
      <div class="brand">
        <svg aria-hidden="true">
          <use href="#mark" />
        </svg>
        RobustMQ
      </div>
      <form onSubmit={submit}>
        <h1>Log in</h1>
        <p class="lost-t" role="alert">
          {loginError.value}
        </p>
        <Input label="Name" name="name" autocomplete="username" required />
        <Input label="Password" name="password" type="password" autocomplete="current-password" required />
        <div>
          <button type="submit" class="main">
            Log in
          </button>
        </div>
      </form>
      <div>
        <h2>No password yet?</h2>
        <p>Open the login link that the server printed at startup.</p>
        <p>If you do not have that link, or it was already used, print a new one on any node:</p>
        <Command text="robust-server dashboard" />
        <p class="dim">
          For a service, as root: <code>robust-server dashboard --config /etc/robustmq/robust-server.toml</code>
        </p>
        <p class="dim">
          In a container: <code>docker exec robustmq robust-server dashboard</code>
        </p>
      </div>
    </main>
  );
}
