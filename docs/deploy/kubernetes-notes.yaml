# Three nodes around the unmodified image "notes". docs/guides/containers.md describes the images and the secret.
apiVersion: v1
kind: ConfigMap
metadata:
  name: notes
data:
  # The program's own variable. Other pods must not reach its port.
  NOTES_ADDRESS: 127.0.0.1
  PAXOSD_KEEP: /data/
  PAXOSD_FRONT: '[::]:8090=8000'
  PAXOSD_FRONT_MODE: http
  PAXOSD_JOIN: notes-0.notes-nodes:7001,notes-1.notes-nodes:7001,notes-2.notes-nodes:7001
  PAXOSD_AUTO_INIT: 'true'
  PAXOSD_LISTEN: '[::]:7001'
  PAXOSD_HTTP: '[::]:8001'
  PAXOSD_KEY: /run/secrets/paxosd/cluster.key
  PAXOSD_DATA_DIR: /var/lib/paxosd/node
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
  # No pod is ready until a majority runs, and a new cluster needs all three.
  podManagementPolicy: Parallel
  selector: { matchLabels: { app: notes } }
  template:
    metadata:
      labels: { app: notes }
    spec:
      # A stopping primary finishes its requests and switches over first.
      terminationGracePeriodSeconds: 125
      # Otherwise each service sets a variable such as NOTES_PORT=tcp://…, which a program may take for its own port.
      enableServiceLinks: false
      securityContext:
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector: { matchLabels: { app: notes } }
      initContainers:
        - name: install-paxosd
          image: paxosd
          imagePullPolicy: IfNotPresent
          command: [/paxosd/busybox, cp, -RPf, /paxosd/., /target]
          volumeMounts:
            - { name: paxosd, mountPath: /target }
      containers:
        - name: node
          image: notes
          imagePullPolicy: IfNotPresent
          # The image's own entrypoint and command follow the two dashes.
          command: [/paxosd/paxosd, start, --, /entrypoint.sh, serve]
          envFrom:
            - configMapRef: { name: notes }
          env:
            - name: POD
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            # This gives a stable name also to pods that PAXOSD_JOIN does not contain.
            - { name: PAXOSD_ADDRESS, value: '$(POD).notes-nodes:7001' }
          securityContext:
            allowPrivilegeEscalation: false
          volumeMounts:
            - { name: paxosd, mountPath: /paxosd, readOnly: true }
            - { name: data, mountPath: /data, subPath: files }
            - { name: data, mountPath: /var/lib/paxosd }
            - { name: key, mountPath: /run/secrets/paxosd, readOnly: true }
          # Kubernetes removes a terminating pod from its services asynchronously, so connections still arrive.
          lifecycle:
            preStop: { exec: { command: [/paxosd/busybox, sleep, '5'] } }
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
          # Allow an hour for the other pods of a new cluster, or for the recovery of a long journal.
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
        - name: paxosd
          emptyDir: {}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 10Gi } }
