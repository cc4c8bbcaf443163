import { randomUUID } from 'node:crypto';
import { PASSWORD, request, unpackSource, type RealProgram } from './program.js';

const EMAIL = 'ann@here.example';

/** A debug build without the web vault. As in the official image, it runs as root. Each write is a secure note. */
const vaultwarden: RealProgram<Record<string, string>> = {
  repository: 'vaultwarden',
  base: 'minimal',
  install: `${unpackSource('vaultwarden', '1.37.2')}
    rm source/rust-toolchain.toml
    CARGO_PROFILE_DEV_DEBUG=0 CARGO_INCREMENTAL=0 VW_VERSION=1.37.2 \\
      nice -n 19 cargo build --manifest-path source/Cargo.toml --locked --features sqlite
    mv source/target/debug/vaultwarden . && rm -r source
    unpack_debs . libssl3`,
  files: {
    Containerfile: `FROM installed
      COPY start.sh /
      ENV ROCKET_PROFILE=release ROCKET_ADDRESS=0.0.0.0 ROCKET_PORT=80 WEB_VAULT_ENABLED=false
      VOLUME /data
      CMD ["/start.sh"]`,
    'start.sh': '#!/bin/sh\nexec /vaultwarden',
  },
  data: '/data',
  port: 80,
  health_url: '/alive',
  async begin(url) {
    await request(`${url}/identity/accounts/register`, {
      json: { email: EMAIL, masterPasswordHash: PASSWORD, key: 'made-up', kdf: 0, kdfIterations: 600_000 },
    });
    const device = {
      device_identifier: randomUUID(),
      device_name: 'test',
      device_type: '8',
      client_id: 'cli',
    };
    const { access_token } = await request<{ access_token: string }>(`${url}/identity/connect/token`, {
      form: {
        grant_type: 'password',
        scope: 'api offline_access',
        username: EMAIL,
        password: PASSWORD,
        ...device,
      },
    });
    return { authorization: `Bearer ${access_token}` };
  },
  write: (url, name, headers) =>
    request(`${url}/api/ciphers`, { headers, json: { type: 2, name, secureNote: { type: 0 } } }),
  async list(url, headers) {
    const { data } = await request<{ data: { name: string }[] }>(`${url}/api/ciphers`, { headers });
    return data.map(({ name }) => name);
  },
};

export default vaultwarden;
