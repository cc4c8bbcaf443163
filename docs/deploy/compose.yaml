name: notes
include: [gateway.yaml] # TLS and the address for clients

services:
  notes:
    image: notes-replicated
    network_mode: host # nodes cannot communicate through NAT
    env_file: .env
    environment:
      NOTES_ADDRESS: 127.0.0.1 # the program's own variables
      PAXOSD_KEEP: /data/ # the program's data
      PAXOSD_FRONT: 127.0.0.1:8090=8000 # the proxy is on port 8090, the program on 8000
      PAXOSD_HEALTH_URL: / # the program is restarted if this path fails
      PAXOSD_FRONT_MODE: http
      PAXOSD_FRONT_TRUST: 127.0.0.1 # the gateway
      PAXOSD_AUTO_INIT: 'true'
      PAXOSD_HTTP: 0.0.0.0:8001
      PAXOSD_KEY: /run/secrets/cluster.key
      PAXOSD_BACKUP_KEY: /run/secrets/backup.key
      PAXOSD_DATA_DIR: /var/lib/paxosd/node
    read_only: true # a write outside the volume fails, instead of being lost in a failover
    tmpfs: [/tmp, /run]
    volumes: ['notes:/data:nocopy', 'node:/var/lib/paxosd']
    secrets: [cluster.key, backup.key]
    healthcheck:
      test: [CMD, /paxosd/busybox, wget, -Y, 'off', -qO-, 'http://127.0.0.1:8001/readyz']
      interval: 5s
      start_period: 1m
    restart: unless-stopped
    stop_grace_period: 2m # a stopping primary switches over first

volumes: { notes: { external: true }, node: {} }
secrets: { cluster.key: { file: cluster.key }, backup.key: { file: backup.key } }
