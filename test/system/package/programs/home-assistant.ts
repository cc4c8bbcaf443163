import { setTimeout as pause } from 'node:timers/promises';
import { PASSWORD, request, type RealProgram } from './program.js';

const CLIENT_ID = 'http://localhost/';

/** The recorder commits every 5 s, and starts long after the HTTP server. */
const RECORDER_POLL_MS = 2_000;
const RECORDER_POLLS = 150;

/** The official image has the libraries of all integrations. This prints those that a default configuration loads. */
const REQUIREMENTS = `import json, pathlib, homeassistant.const
components = pathlib.Path(homeassistant.__file__).parent / "components"
names = ["default_config", "frontend", "recorder", "analytics", "backup", "hardware", "isal", *homeassistant.const.Platform]
for name in names:
    manifest = json.loads((components / name / "manifest.json").read_text())
    names += {*manifest.get("dependencies", []), *manifest.get("after_dependencies", [])} - {*names}
    print(*manifest.get("requirements", []))`;

let headers: Record<string, string> | undefined;

/** An access token lasts 30 minutes, which is longer than a client. */
async function authorize(url: string, refresh_token: string): Promise<Record<string, string>> {
  if (headers !== undefined) return headers;
  const form = { grant_type: 'refresh_token', client_id: CLIENT_ID, refresh_token };
  const { access_token } = await request<{ access_token: string }>(`${url}/auth/token`, { form });
  headers = { authorization: `Bearer ${access_token}` };
  return headers;
}

async function write(url: string, message: string, token: string): Promise<unknown> {
  const json = { name: 'note', message };
  return request(`${url}/api/services/logbook/log`, { headers: await authorize(url, token), json });
}

/** Returns undefined until the logbook has `last`, which this writes. */
async function listThrough(url: string, last: string, token: string): Promise<string[] | undefined> {
  await write(url, last, token);
  const entries = await request<{ name?: string; message: string }[]>(
    `${url}/api/logbook/2020-01-01T00:00:00Z?end_time=2100-01-01T00:00:00Z`,
    { headers: await authorize(url, token) },
  );
  const messages = entries.filter(({ name }) => name === 'note').map(({ message }) => message);
  return messages.includes(last) ? messages.filter((message) => !message.startsWith('end-')) : undefined;
}

/**
 * As in the official image, s6-overlay runs the program as root, and halts when it exits. The directory "s6-overlay"
 * of $PROGRAM_SOURCES must have the unpacked archives of a release. Each write is an entry of the logbook.
 */
const home_assistant: RealProgram<string> = {
  repository: 's6-overlay',
  base: 'minimal',
  install: `cp -a "$PROGRAM_SOURCES/s6-overlay/." .
    micromamba create --quiet --yes --override-channels --channel conda-forge --always-copy \\
      --prefix "$PWD/opt/python" --relocate-prefix /opt/python python=3.14 pip
    python=opt/python/bin/python
    packages=opt/python/lib/python3.14/site-packages
    $python -m pip install --quiet homeassistant==2026.10.4
    $python -m pip install --quiet $($python -c '${REQUIREMENTS}') \\
      --constraint $packages/homeassistant/package_constraints.txt
    # Most of the files are translations, which only slow down the import on each host.
    find $packages/homeassistant -path '*/translations/*' ! -name en.json -type f -delete`,
  files: {
    Containerfile: `FROM installed
      COPY service /etc/services.d/home-assistant
      WORKDIR /config
      ENV PATH=/opt/python/bin:/usr/sbin:/usr/bin S6_SERVICES_GRACETIME=240000
      ENTRYPOINT ["/init"]`,
    'service/run': `#!/command/with-contenv sh
      cd /config && exec python -m homeassistant --config /config --skip-pip`,
    'service/finish': `#!/bin/sh
      [ "$1" = 100 ] || exec /run/s6/basedir/bin/halt`,
  },
  data: '/config',
  port: 8123,
  health_url: '/manifest.json',
  service: { cap_add: ['SYS_ADMIN'], environment: { PAXOSD_FRONT_MODE: 'tcp', PAXOSD_FRONT_TRUST: '' } },
  saves_late: true,
  async begin(url) {
    const user = { client_id: CLIENT_ID, name: 'Ann', username: 'ann', password: PASSWORD, language: 'en' };
    const { auth_code } = await request<{ auth_code: string }>(`${url}/api/onboarding/users`, { json: user });
    const form = { grant_type: 'authorization_code', client_id: CLIENT_ID, code: auth_code };
    return (await request<{ refresh_token: string }>(`${url}/auth/token`, { form })).refresh_token;
  },
  write,
  async list(url, token) {
    const last = `end-${Date.now()}`;
    let cause: unknown;
    for (let poll = 0; poll < RECORDER_POLLS; poll++) {
      try {
        const messages = await listThrough(url, last, token);
        if (messages !== undefined) return messages;
      } catch (error) {
        cause = error;
      }
      await pause(RECORDER_POLL_MS);
    }
    throw new Error('the logbook does not show new entries', { cause });
  },
};

export default home_assistant;
