# Builds a node image from a checkout: podman build --format docker --tag paxosd-node .
# or: docker build --file Containerfile --tag paxosd-node .

FROM docker.io/library/node:26-bookworm-slim AS build
WORKDIR /paxosd
# Install dependencies first, so that this layer is cached until they change.
COPY package.json package-lock.json ./
RUN npm ci --no-audit --no-fund
COPY . .
RUN npm run --silent build && npm pack --ignore-scripts --pack-destination /tmp

FROM docker.io/library/node:26-bookworm-slim
COPY --from=build /tmp/paxosd-*.tgz /tmp/
RUN npm install --global --no-audit --no-fund /tmp/paxosd-*.tgz \
  && npm cache clean --force \
  && rm /tmp/paxosd-*.tgz \
  && install -d -m 700 -o node -g node /data
USER node
WORKDIR /data
VOLUME /data
EXPOSE 7001/tcp 7001/udp 8001/tcp
HEALTHCHECK --interval=10s --timeout=5s --start-period=60s \
  CMD ["node", "-e", "http.get('http://127.0.0.1:8001/readyz', (reply) => process.exit(reply.statusCode === 200 ? 0 : 1))"]
# The node is process 1 and transfers leadership on SIGTERM.
STOPSIGNAL SIGTERM
ENTRYPOINT ["paxosd"]
CMD ["start", "--data-dir", "/data", "--http", "0.0.0.0:8001", "--app", "kvapp"]
