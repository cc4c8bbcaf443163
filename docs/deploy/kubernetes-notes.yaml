# Three nodes with the example program. docs/deploy.md describes the image, the secret and the first start.
apiVersion: v1
kind: ConfigMap
metadata:
  name: notes
data:
  notes.yaml: |
    join: [notes-0.notes-nodes:7001, notes-1.notes-nodes:7001, notes-2.notes-nodes:7001]
    listen: 0.0.0.0:7001
    key: /run/secrets/paxosd/cluster.key
    data-dir: /data/node
    http: 0.0.0.0:8001
    run: python3 /srv/notes/notes.py 8000 /data/files/notes.db
    keep: /data/files/
    front: 0.0.0.0:8090=8000
    front-mode: http
---
# The address for clients. Every ready pod forwards to the primary.
apiVersion: v1
kind: Service
metadata:
  name: notes
spec:
  selector: { app: notes }
  ports:
    - { name: http, port: 80, targetPort: proxy }
---
# Nodes resolve each other by pod name, also before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: notes-nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: notes }
  ports:
    - { name: node-udp, port: 7001, protocol: UDP }
    - { name: node, port: 7001, protocol: TCP }
    - { name: status, port: 8001, protocol: TCP }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: notes
spec:
  maxUnavailable: 1
  selector: { matchLabels: { app: notes } }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: notes
spec:
  serviceName: notes-nodes
  replicas: 3
  # After a restart of all pods, none is ready until a majority runs.
  podManagementPolicy: Parallel
  selector: { matchLabels: { app: notes } }
  template:
    metadata:
      labels: { app: notes }
    spec:
      # A stopping primary finishes its requests and switches over first.
      terminationGracePeriodSeconds: 125
      # The pause container becomes process 1 and reaps the program's orphans.
      shareProcessNamespace: true
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        # Otherwise every mount changes the modes of the program's files.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector: { matchLabels: { app: notes } }
      containers:
        - name: node
          image: notes
          imagePullPolicy: IfNotPresent
          # --address gives a stable name also to pods that the join list does not contain.
          args: [start, --config, /etc/paxosd/notes.yaml, --address, '$(POD).notes-nodes:7001']
          env:
            - name: POD
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: key, mountPath: /run/secrets/paxosd, readOnly: true }
            - { name: config, mountPath: /etc/paxosd, readOnly: true }
          # Kubernetes removes a terminating pod from its services asynchronously, so connections still arrive.
          lifecycle:
            preStop: { exec: { command: [sleep, '5'] } }
          ports:
            - { name: node-udp, containerPort: 7001, protocol: UDP }
            - { name: node, containerPort: 7001, protocol: TCP }
            - { name: status, containerPort: 8001, protocol: TCP }
            - { name: proxy, containerPort: 8090, protocol: TCP }
          # Pods stay in the service during a failover of up to 30 s, and hold the requests.
          readinessProbe:
            httpGet: { path: /readyz, port: status }
            periodSeconds: 5
            failureThreshold: 6
          # Allow an hour for the bootstrap, or for the recovery of a long journal.
          startupProbe:
            httpGet: { path: /healthz, port: status }
            periodSeconds: 5
            failureThreshold: 720
          livenessProbe:
            httpGet: { path: /healthz, port: status }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
      volumes:
        - name: key
          secret: { secretName: notes, defaultMode: 0440 }
        - name: config
          configMap: { name: notes }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 10Gi } }
