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
      <h1>Who is asking?</h1>
      <p>This cluster has a key, and shows itself to those who have a token.</p>
      {hasToken() && (
        <p class="bad" role="alert">
          That one doesn’t do: {error}
        </p>
      )}
      <form onSubmit={submit}>
        <label for="token">Token, or the whole client file</label>
        <div class="row">
          <input id="token" name="token" type="password" autocomplete="off" required />
          <button type="submit">Show the cluster</button>
        </div>
      </form>
      <p>Whoever has the cluster’s key file makes a token with this, which may look and change nothing:</p>
      <Command text="paxosd key client watcher --role read --key cluster.key" />
    </section>
  );
}
