import type { JSX, TargetedSubmitEvent } from 'preact';
import { hasToken, storeToken } from './api.js';
import { Command } from './command.js';

/** Prompts for a token and shows how to create one. */
export function SignIn({ error, onToken }: { error: string; onToken: () => void }): JSX.Element {
  const submit = (event: TargetedSubmitEvent<HTMLFormElement>): void => {
    event.preventDefault();
    const token = new FormData(event.currentTarget).get('token');
    if (typeof token !== 'string' || token.trim() === '') return;
    storeToken(token);
    onToken();
  };
  return (
    <section class="sign-in">
      <h1>Sign in</h1>
      <p>This cluster requires a token.</p>
      {hasToken() && (
        <p class="bad" role="alert">
          The token was rejected: {error}
        </p>
      )}
      <form onSubmit={submit}>
        <label for="token">Token or contents of a credentials file</label>
        <div class="row">
          <input id="token" name="token" type="password" autocomplete="off" required />
          <button type="submit">Show the cluster</button>
        </div>
      </form>
      <p>To create a read-only token, run this as root on a node’s machine, and paste its output:</p>
      <Command text="paxosd key client watcher --role monitor" />
      <p class="quiet">
        It uses the key of the only configuration file in /etc/paxosd. Otherwise add the --config or --key
        flag with which the node runs.
      </p>
    </section>
  );
}
