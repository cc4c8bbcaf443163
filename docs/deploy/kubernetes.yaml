# Three nodes with the key-value application. docs/guides/containers.md describes the image and the secret.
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
  PAXOSD_APP: kvapp
  PAXOSD_JOIN: paxosd-0.paxosd:7001,paxosd-1.paxosd:7001,paxosd-2.paxosd:7001
  PAXOSD_AUTO_INIT: 'true'
  # [::] includes IPv4. If the kernel has no IPv6, use 0.0.0.0.
  PAXOSD_LISTEN: '[::]:7001'
  PAXOSD_HTTP: '[::]:8001'
  PAXOSD_KEY: /run/secrets/paxosd/cluster.key
  PAXOSD_DATA_DIR: /data/node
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
      terminationGracePeriodSeconds: 125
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
      containers:
        - name: node
          image: paxosd
          imagePullPolicy: IfNotPresent
          command: [/paxosd/paxosd, start]
          envFrom:
            - configMapRef: { name: paxosd }
          env:
            - name: POD
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - { name: PAXOSD_ADDRESS, value: '$(POD).paxosd:7001' }
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: key, mountPath: /run/secrets/paxosd, readOnly: true }
          # Kubernetes removes a terminating pod from its services asynchronously, so connections still arrive.
          lifecycle:
            preStop: { exec: { command: [/paxosd/busybox, sleep, '5'] } }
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
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 10Gi } }
