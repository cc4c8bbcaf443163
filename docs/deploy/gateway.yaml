# The gateway of compose.yaml. On each host, HAProxy terminates TLS and forwards to the local node. keepalived gives the
# address for clients to a host whose node is ready. The variables are those of .env.

x-gateway: &gateway
  image: paxosd-gateway
  network_mode: host
  restart: unless-stopped

services:
  haproxy:
    <<: *gateway
    command: [haproxy, -W, -db, -f, /haproxy.cfg]
    configs: [haproxy.cfg]
    secrets: [tls.pem]
  keepalived:
    <<: *gateway
    command: [keepalived, --dont-fork, --log-console, --vrrp, --use-file, /keepalived.conf]
    configs: [keepalived.conf]
    cap_add: [NET_ADMIN]
    tmpfs: [/run] # a pid file that survived a crash would prevent the next start

secrets:
  tls.pem: { file: tls.pem }

configs:
  haproxy.cfg:
    content: |
      global
          user haproxy
          group haproxy
          maxconn 4000
          # By default, a second gateway on this host would bind the same ports, and get some of the clients.
          noreuseport

      defaults
          mode http
          timeout connect 1s
          timeout client 60s
          timeout http-request 10s
          # A node holds requests during a failover, for up to --front-wait-ms (30 s).
          timeout server 90s
          timeout tunnel 1h
          # Without reused connections, no request can cross the close of an idle connection at a node that stops.
          option http-server-close

      listen clients
          bind :443 ssl crt /run/secrets/tls.pem
          # The node passes on these headers from a trusted address, so remove those of the client.
          http-request del-header X-Forwarded- -m beg
          http-request del-header Forwarded
          http-request set-header X-Forwarded-For %[src]
          http-request set-header X-Forwarded-Proto https
          server node 127.0.0.1:8090

      # keepalived checks the node through this port, so that its checks also fail without HAProxy.
      listen health
          bind 127.0.0.1:8002
          server node 127.0.0.1:8001

  keepalived.conf:
    content: |
      global_defs {
          enable_script_security
          script_user nobody
      }

      # A host whose node is not running never has the address.
      vrrp_script running {
          script "/usr/bin/curl --silent --fail --noproxy 127.0.0.1 --max-time 2 --output /dev/null http://127.0.0.1:8002/healthz"
          interval 1
          timeout 3
          fall 2
          init_fail
      }

      # No node is ready during a failover. The address then stays with a running one, which holds the requests.
      vrrp_script ready {
          script "/usr/bin/curl --silent --fail --noproxy 127.0.0.1 --max-time 2 --output /dev/null http://127.0.0.1:8002/readyz"
          interval 1
          timeout 3
          fall 2
          init_fail
          weight 20
      }

      vrrp_instance gateway {
          state BACKUP
          interface ${GATEWAY_INTERFACE:?}
          # This number must be unique on the network segment.
          virtual_router_id 51
          priority 100
          advert_int 1
          virtual_ipaddress {
              ${GATEWAY_ADDRESS:?}
          }
          track_script {
              running
              ready
          }
      }
