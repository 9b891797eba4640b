# Three servers, a load balancer, two proxies and hourly backups (see
# docs/deployments/containers.md). Adjust `image` and the sizes. Memcached clients connect to
# raftcached-proxy:11211. The client library finds the leader through raftcached-lb:5002. The service
# raftcached routes to any ready server.
#
# The pods wait for the Secret with the cluster key:
#
#     raftcached keygen cluster.key
#     kubectl create secret generic raftcached-cluster-key --from-file=cluster.key
#
# If your cluster's DNS domain is not cluster.local, replace it in each --http-host flag.

# ---------------------------------------------------------------- servers
apiVersion: v1
kind: Service
metadata:
  name: raftcached
  labels: { app.kubernetes.io/name: raftcached }
spec:
  selector: { app.kubernetes.io/name: raftcached, app.kubernetes.io/component: server }
  ports:
    - { name: memcached, port: 7001 }
    - { name: http, port: 8001 }
---
# Gives each server a name that it keeps when its pod moves: raftcached-0.raftcached-servers, and so
# on. Servers need these names before they are ready, because they become ready together.
apiVersion: v1
kind: Service
metadata:
  name: raftcached-servers
  labels: { app.kubernetes.io/name: raftcached }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: raftcached, app.kubernetes.io/component: server }
  ports:
    - { name: memcached, port: 7001 }
    - { name: http, port: 8001 }
    - { name: peers, port: 6001 }
    - { name: peers-udp, port: 6001, protocol: UDP }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: raftcached
  labels: { app.kubernetes.io/name: raftcached }
spec:
  serviceName: raftcached-servers
  # 3 tolerate one failure, 5 two. Scale down only while all pods are ready, and never below
  # 3: stopping servers pass their votes to standbys, so those that stay keep a majority of five voters.
  replicas: 3
  # One server alone never becomes ready, so the second must not wait for the first. Updates still
  # go one by one.
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app.kubernetes.io/name: raftcached, app.kubernetes.io/component: server }
  template:
    metadata:
      labels: { app.kubernetes.io/name: raftcached, app.kubernetes.io/component: server }
      annotations:
        prometheus.io/scrape: 'true'
        prometheus.io/port: '8001'
    spec:
      # A server writes a snapshot on shutdown.
      terminationGracePeriodSeconds: 300
      # Service variables would begin with RAFTCACHED_, and collide with the program's settings.
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      # At most one server per machine. Remove this to try it on a single machine.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: raftcached
                  app.kubernetes.io/component: server
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: raftcached
              app.kubernetes.io/component: server
      containers:
        - name: server
          image: raftcached:0.7.0
          args:
            - addsrv
            - --data=/data/server
            - --cip=0.0.0.0
            - --sip=0.0.0.0
            - --advertise-cip=$(POD_NAME).raftcached-servers.$(NAMESPACE).svc
            - --advertise-sip=$(POD_NAME).raftcached-servers.$(NAMESPACE).svc
            - --lb=raftcached-lb:5001
            - --cluster-key=/etc/raftcached/cluster.key
            # Every DNS name of the two services and of this pod. Add the host of an Ingress here.
            - --http-host=raftcached,raftcached.$(NAMESPACE),raftcached.$(NAMESPACE).svc,raftcached.$(NAMESPACE).svc.cluster.local,raftcached-servers,raftcached-servers.$(NAMESPACE),raftcached-servers.$(NAMESPACE).svc,raftcached-servers.$(NAMESPACE).svc.cluster.local,$(POD_NAME),$(POD_NAME).raftcached-servers,$(POD_NAME).raftcached-servers.$(NAMESPACE),$(POD_NAME).raftcached-servers.$(NAMESPACE).svc,$(POD_NAME).raftcached-servers.$(NAMESPACE).svc.cluster.local
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
          ports:
            - { name: memcached, containerPort: 7001 }
            - { name: http, containerPort: 8001 }
            - { name: peers, containerPort: 6001 }
            - { name: peers-udp, containerPort: 6001, protocol: UDP }
          # A server loads all items from disk at startup, and answers no probe until then.
          startupProbe:
            httpGet: { path: /livez, port: http }
            periodSeconds: 2
            failureThreshold: 900
          livenessProbe:
            httpGet: { path: /livez, port: http }
            timeoutSeconds: 10
            failureThreshold: 6
          # /readyz would pass while a server with a new volume is only a learner.
          readinessProbe:
            httpGet: { path: /readyz/quorum, port: http }
            periodSeconds: 5
            timeoutSeconds: 4
            failureThreshold: 2
          # Items may use under a third of the memory, and need four times their size on disk.
          resources:
            requests: { cpu: 500m, memory: 2Gi }
            limits: { memory: 2Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: cluster-key, mountPath: /etc/raftcached, readOnly: true }
      volumes:
        - name: cluster-key
          secret: { secretName: raftcached-cluster-key, defaultMode: 288 } # 0440
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 8Gi }
---
# Drains evict one server at a time, and wait until it is ready again.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: raftcached
  labels: { app.kubernetes.io/name: raftcached }
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: raftcached, app.kubernetes.io/component: server }
---
# ---------------------------------------------------------------- load balancer
# Headless, so that the servers' datagrams follow the pod as soon as it moves.
apiVersion: v1
kind: Service
metadata:
  name: raftcached-lb
  labels: { app.kubernetes.io/name: raftcached }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: raftcached, app.kubernetes.io/component: lb }
  ports:
    - { name: clients, port: 5002 }
    - { name: http, port: 8000 }
    - { name: servers, port: 5001, protocol: UDP }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: raftcached-lb
  labels: { app.kubernetes.io/name: raftcached }
spec:
  serviceName: raftcached-lb
  replicas: 1
  selector:
    matchLabels: { app.kubernetes.io/name: raftcached, app.kubernetes.io/component: lb }
  template:
    metadata:
      labels: { app.kubernetes.io/name: raftcached, app.kubernetes.io/component: lb }
      annotations:
        prometheus.io/scrape: 'true'
        prometheus.io/port: '8000'
    spec:
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: lb
          image: raftcached:0.7.0
          args:
            - addlb
            - --data=/data/lb
            - --cip=0.0.0.0
            - --sip=0.0.0.0
            - --cluster-key=/etc/raftcached/cluster.key
            - --http-host=raftcached-lb,raftcached-lb.$(NAMESPACE),raftcached-lb.$(NAMESPACE).svc,raftcached-lb.$(NAMESPACE).svc.cluster.local,$(POD_NAME),$(POD_NAME).raftcached-lb,$(POD_NAME).raftcached-lb.$(NAMESPACE),$(POD_NAME).raftcached-lb.$(NAMESPACE).svc,$(POD_NAME).raftcached-lb.$(NAMESPACE).svc.cluster.local
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
          ports:
            - { name: clients, containerPort: 5002 }
            - { name: http, containerPort: 8000 }
            - { name: servers, containerPort: 5001, protocol: UDP }
          startupProbe:
            httpGet: { path: /livez, port: http }
            periodSeconds: 1
            failureThreshold: 120
          livenessProbe:
            httpGet: { path: /livez, port: http }
            timeoutSeconds: 10
            failureThreshold: 6
          resources:
            requests: { cpu: 50m, memory: 128Mi }
            limits: { memory: 512Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: cluster-key, mountPath: /etc/raftcached, readOnly: true }
      volumes:
        - name: cluster-key
          secret: { secretName: raftcached-cluster-key, defaultMode: 288 } # 0440
  # Stores the cluster ID. Without it, empty servers that start before the others would form a new
  # one.
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 100Mi }
---
# ---------------------------------------------------------------- proxies
apiVersion: v1
kind: Service
metadata:
  name: raftcached-proxy
  labels: { app.kubernetes.io/name: raftcached-proxy }
spec:
  selector: { app.kubernetes.io/name: raftcached-proxy }
  ports:
    - { name: memcached, port: 11211 }
    - { name: http, port: 12211 }
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: raftcached-proxy
  labels: { app.kubernetes.io/name: raftcached-proxy }
spec:
  replicas: 2
  selector:
    matchLabels: { app.kubernetes.io/name: raftcached-proxy }
  template:
    metadata:
      # Another name than the servers', so that the network policy keeps it from the peer ports.
      labels: { app.kubernetes.io/name: raftcached-proxy }
      annotations:
        prometheus.io/scrape: 'true'
        prometheus.io/port: '12211'
    spec:
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: { app.kubernetes.io/name: raftcached-proxy }
      containers:
        - name: proxy
          image: raftcached:0.7.0
          args:
            - proxy
            # With the servers' names, a proxy also starts while the load balancer is down.
            - --server=raftcached-0.raftcached-servers:7001,raftcached-1.raftcached-servers:7001,raftcached-2.raftcached-servers:7001
            - --cip=0.0.0.0
            # Clients with auto discovery then keep using the service, not one pod.
            - --advertise-cip=raftcached-proxy.$(NAMESPACE).svc
            - --http-host=raftcached-proxy,raftcached-proxy.$(NAMESPACE),raftcached-proxy.$(NAMESPACE).svc,raftcached-proxy.$(NAMESPACE).svc.cluster.local
          env:
            - name: NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
          ports:
            - { name: memcached, containerPort: 11211 }
            - { name: http, containerPort: 12211 }
          # Serves until the Service has stopped sending new connections here.
          lifecycle:
            preStop:
              exec: { command: [sleep, '10'] }
          startupProbe:
            httpGet: { path: /livez, port: http }
            periodSeconds: 1
            failureThreshold: 120
          livenessProbe:
            httpGet: { path: /livez, port: http }
            timeoutSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: http }
            periodSeconds: 5
            timeoutSeconds: 4
          # Requests and replies may use 256 MiB (--client-memory).
          resources:
            requests: { cpu: 250m, memory: 192Mi }
            limits: { memory: 768Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: raftcached-proxy
  labels: { app.kubernetes.io/name: raftcached-proxy }
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: raftcached-proxy }
---
# ---------------------------------------------------------------- backups
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: raftcached-backup
  labels: { app.kubernetes.io/name: raftcached-backup }
spec:
  accessModes: [ReadWriteOnce]
  # Room for two more backups than --keep. Copy them off this cluster, too.
  resources:
    requests: { storage: 30Gi }
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: raftcached-backup
  labels: { app.kubernetes.io/name: raftcached-backup }
spec:
  replicas: 1
  # Only one node can mount the volume.
  strategy: { type: Recreate }
  selector:
    matchLabels: { app.kubernetes.io/name: raftcached-backup }
  template:
    metadata:
      # Another name than the servers', so that the network policy keeps it from the peer ports.
      labels: { app.kubernetes.io/name: raftcached-backup }
    spec:
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: backup
          image: raftcached:0.7.0
          args: [backup, --lb=raftcached-lb:5002, --to=/backups, --every=1h, --keep=24]
          startupProbe:
            exec: { command: [healthcheck] }
            periodSeconds: 2
            failureThreshold: 60
          resources:
            requests: { cpu: 50m, memory: 128Mi }
            limits: { memory: 512Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: backups, mountPath: /backups }
      volumes:
        - name: backups
          persistentVolumeClaim: { claimName: raftcached-backup }
---
# ---------------------------------------------------------------- network policy
# In addition to the cluster key: only servers and load balancers may reach the peer ports.
# This requires a network plugin that enforces policies.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: raftcached
  labels: { app.kubernetes.io/name: raftcached }
spec:
  podSelector:
    matchLabels: { app.kubernetes.io/name: raftcached }
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: { app.kubernetes.io/name: raftcached }
    - ports:
        - { port: memcached }
        - { port: http }
        - { port: clients }
