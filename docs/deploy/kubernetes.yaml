# Three nodes with the key-value application. docs/deploy.md describes the image and the secret.
apiVersion: v1
kind: Service
metadata:
  name: paxosd
  labels: { app: paxosd }
spec:
  # Nodes resolve each other by pod name, also before they are ready.
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: paxosd }
  ports:
    - { name: node-udp, port: 7001, protocol: UDP }
    - { name: node, port: 7001, protocol: TCP }
    - { name: http, port: 8001, protocol: TCP }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: paxosd
spec:
  maxUnavailable: 1
  selector: { matchLabels: { app: paxosd } }
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: paxosd
data:
  # Initializes the data directory if it is missing. If the cluster is already running, the pod replaces its former member
  # (after losing its volume) or is added as a new one.
  prepare.sh: |
    set -eu
    me=$HOSTNAME.paxosd:7001
    # identity.json is written last, so it is missing after an interrupted attempt.
    [ ! -e /data/node/identity.json ] || exit 0
    peers=''
    for number in 0 1 2; do
      other=paxosd-$number.paxosd:7001
      [ "$other" != "$me" ] || continue
      peers=$peers${peers:+,}$other
      # A membership change requires a leader.
      paxosd members "$other" --json >/tmp/members && grep -q '"leader": [0-9]' /tmp/members || continue
      if ! grep -q "\"address\": \"$me\"" /tmp/members; then
        paxosd add "$me" --ask "$other"
      elif ! grep -A 1 "\"address\": \"$me\"" /tmp/members | grep -q '"role": "joining"'; then
        paxosd replace "$me" "$me" --ask "$other"
      fi
      exec paxosd init --listen '[::]:7001' --address "$me" --join "$other" --data-dir /data/node
    done
    case $HOSTNAME in
      paxosd-[012]) exec paxosd init --listen '[::]:7001' --address "$me" --peers "$peers" --data-dir /data/node ;;
      *) echo 'waiting for a running cluster to join' && exit 1 ;;
    esac
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: paxosd
spec:
  serviceName: paxosd
  replicas: 3
  # The initial pods become ready only when they have a quorum.
  podManagementPolicy: Parallel
  selector: { matchLabels: { app: paxosd } }
  template:
    metadata:
      labels: { app: paxosd }
    spec:
      terminationGracePeriodSeconds: 65
      # The pause container becomes process 1 and reaps the application's orphans.
      shareProcessNamespace: true
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector: { matchLabels: { app: paxosd } }
      initContainers:
        - name: prepare
          image: paxosd
          imagePullPolicy: IfNotPresent
          command: [sh, /etc/paxosd/prepare.sh]
          env: &env
            - { name: PAXOSD_KEY_FILE, value: /run/secrets/paxosd/cluster.key }
            - { name: PAXOSD_CLIENT, value: /run/secrets/paxosd/operate.client }
          securityContext: &restricted
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          volumeMounts: &mounts
            - { name: data, mountPath: /data }
            - { name: key, mountPath: /run/secrets/paxosd, readOnly: true }
            - { name: scripts, mountPath: /etc/paxosd, readOnly: true }
      containers:
        - name: node
          image: paxosd
          imagePullPolicy: IfNotPresent
          # [::] includes IPv4. If the kernel has no IPv6, use 0.0.0.0 here and in prepare.sh.
          args: [start, --data-dir, /data/node, --http, '[::]:8001', --app, kvapp]
          env: *env
          securityContext: *restricted
          volumeMounts: *mounts
          # Kubernetes removes a terminating pod from its services asynchronously, so connections still arrive.
          lifecycle:
            preStop: { exec: { command: [sleep, '5'] } }
          ports:
            - { name: node-udp, containerPort: 7001, protocol: UDP }
            - { name: node, containerPort: 7001, protocol: TCP }
            - { name: http, containerPort: 8001, protocol: TCP }
          readinessProbe:
            httpGet: { path: /readyz, port: http }
            periodSeconds: 5
          # Allow an hour for the recovery of a long journal.
          startupProbe:
            httpGet: { path: /healthz, port: http }
            periodSeconds: 5
            failureThreshold: 720
          livenessProbe:
            httpGet: { path: /healthz, port: http }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
      volumes:
        - name: key
          secret: { secretName: paxosd, defaultMode: 0440 }
        - name: scripts
          configMap: { name: paxosd }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 10Gi } }
