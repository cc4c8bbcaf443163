import { request, type RealProgram } from './program.js';

/**
 * As in the official image, the user is 1000, /data already has a flows.json, and the entrypoint is a shell that
 * forwards SIGTERM. Each write deploys a new flow, which replaces that file.
 */
const node_red: RealProgram<null> = {
  base: 'minimal',
  install: `need node
    mkdir -p opt usr/src && cp -a "$cache/node" opt/node
    npm install --prefix usr/src/node-red --ignore-scripts --no-audit --no-fund node-red@5.0.7`,
  files: {
    Containerfile: `FROM installed
      COPY start.sh /
      RUN useradd --uid 1000 --create-home node-red && mkdir /data && echo [] > /data/flows.json && chown -R 1000:1000 /data
      USER node-red
      WORKDIR /usr/src/node-red
      ENV PATH=/opt/node/bin:/usr/sbin:/usr/bin NODE_PATH=/usr/src/node-red/node_modules:/data/node_modules
      ENTRYPOINT ["/start.sh"]`,
    'start.sh': `#!/bin/bash
      node node_modules/node-red/red.js --userDir /data flows.json &
      trap "kill $!" INT TERM
      wait || wait`,
  },
  data: '/data',
  port: 1880,
  health_url: '/',
  environment: { NODE_RED_DISABLE_TELEMETRY: 'true' },
  begin: () => Promise.resolve(null),
  write: (url, label) => request(`${url}/flow`, { json: { label, nodes: [] } }),
  async list(url) {
    const flows = await request<{ label: string }[]>(`${url}/flows`);
    return flows.map(({ label }) => label);
  },
};

export default node_red;
