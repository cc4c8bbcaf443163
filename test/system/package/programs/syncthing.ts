import { randomInt } from 'node:crypto';
import { request, type RealProgram } from './program.js';

const API_KEY = 'made-up-key';
const headers = { 'x-api-key': API_KEY };

/** The options with which it would contact other machines. */
const OUTBOUND = 'globalAnnounceEnabled|localAnnounceEnabled|relaysEnabled|natEnabled|crashReportingEnabled';

/** A device ID without check digits. */
function deviceId(): string {
  return `${Array.from({ length: 51 }, () => String.fromCodePoint(65 + randomInt(26))).join('')}A`;
}

/** As in the official image, the entrypoint changes the owner of the top directory only. Each write adds a paused device. */
const syncthing: RealProgram<null> = {
  base: 'minimal',
  install: 'unpack_debs . syncthing && rm -r lib',
  files: {
    Containerfile: `FROM installed
      COPY entrypoint.sh /
      ENV HOME=/var/syncthing STGUIADDRESS=0.0.0.0:8384
      VOLUME /var/syncthing
      ENTRYPOINT ["/entrypoint.sh", "/usr/bin/syncthing", "-home", "/var/syncthing/config"]`,
    'entrypoint.sh': `#!/bin/sh -e
      chown 1000:1000 /var/syncthing
      exec setpriv --reuid 1000 --regid 1000 --clear-groups "$@"`,
  },
  data: '/var/syncthing',
  port: 8384,
  health_url: '/',
  environment: { STGUIAPIKEY: API_KEY, STNOUPGRADE: '1' },
  before_start: `docker run --rm --volume notes:/var/syncthing --entrypoint /entrypoint.sh notes sh -ec '
    syncthing generate --home /var/syncthing/config
    sed -i -E "s/<(${OUTBOUND})>true/<\\1>false/; s/<urAccepted>0/<urAccepted>-1/" /var/syncthing/config/config.xml'`,
  begin: () => Promise.resolve(null),
  write: (url, name) =>
    request(`${url}/rest/config/devices`, { headers, json: { deviceID: deviceId(), name, paused: true } }),
  async list(url) {
    const devices = await request<{ name: string }[]>(`${url}/rest/config/devices`, { headers });
    return devices.map(({ name }) => name);
  },
};

export default syncthing;
