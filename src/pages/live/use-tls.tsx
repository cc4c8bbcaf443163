import type { JSX } from 'preact';
import { Command } from './command.js';

/** Any free port would do. This one is unlikely to belong to a node on the user's own machine. */
const TUNNEL_PORT = 18001;

/** Explains how to reach a node with a cluster key from another machine. Its HTTP port also accepts TLS. */
export function UseTls(): JSX.Element {
  const { hostname, pathname } = location;
  const address = `${hostname}:${location.port || '80'}`;
  const secure_url = `https://${address}${pathname}`;
  const tunnel_url = `http://127.0.0.1:${TUNNEL_PORT}/`;
  return (
    <section class="sign-in">
      <h1>Use an encrypted connection</h1>
      <p>This cluster has a key, so it shows its status to other machines only over HTTPS or a tunnel.</p>
      <h2>HTTPS</h2>
      <p>
        Open <a href={secure_url}>{secure_url}</a>. Unless the node has your own certificate (--tls-cert), the
        browser warns that the issuer is unknown. In a network that you trust, choose “Advanced” and continue.
      </p>
      <h2>SSH tunnel</h2>
      <p>
        In any other network, run this on your machine and open <a href={tunnel_url}>{tunnel_url}</a>.
      </p>
      <Command text={`ssh -N -L ${TUNNEL_PORT}:${address} ${hostname.replaceAll(/[[\]]/g, '')}`} />
    </section>
  );
}
