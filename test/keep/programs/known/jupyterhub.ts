import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { DATA, type TriedProgram } from '../program.js';
import { httpRequest, fetched } from './support.js';

const TOKEN = 'tried-0123456789abcdef';

const jupyterhub: TriedProgram = {
  name: 'JupyterHub',
  directory: DATA,
  file: `${DATA}/jupyterhub.sqlite`,
  query: 'select name from users',
  install(machine_dir, port) {
    // paxosd forwards to the hub itself. JupyterHub's own proxy uses the same port on other loopback addresses.
    const settings = `c.JupyterHub.hub_bind_url = "http://127.0.0.1:${port}"
c.JupyterHub.bind_url = "http://127.0.0.2:${port}"
c.ConfigurableHTTPProxy.api_url = "http://127.0.0.3:${port}"
c.ConfigurableHTTPProxy.command = ["${process.execPath}", "${fetched('js/node_modules/configurable-http-proxy/bin/configurable-http-proxy')}"]
c.JupyterHub.db_url = "sqlite:///${DATA}/jupyterhub.sqlite"
c.JupyterHub.cookie_secret_file = "${DATA}/cookie_secret"
c.JupyterHub.authenticator_class = "dummy"
c.Authenticator.allow_all = True
c.JupyterHub.spawner_class = "simple"
c.JupyterHub.services = [{"name": "tried", "api_token": "${TOKEN}"}]
c.JupyterHub.load_roles = [{"name": "tried", "scopes": ["admin:users"], "services": ["tried"]}]
`;
    writeFileSync(join(machine_dir, 'jupyterhub_config.py'), settings);
  },
  run: () => `env CONFIGPROXY_AUTH_TOKEN=secret ${fetched('jupyterhub/bin/jupyterhub')}`,
  async write(url, text) {
    await httpRequest(`${url}/hub/api/users/${text}`, {
      method: 'POST',
      headers: { authorization: `token ${TOKEN}` },
    });
  },
};

export default jupyterhub;
