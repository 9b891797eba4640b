# A single server in place of a memcached workload: only the image and the volume are new. Clients keep connecting to
# memcached:11211.
apiVersion: v1
kind: Service
metadata:
  name: memcached
spec:
  selector:
    app.kubernetes.io/name: memcached
  ports:
    - name: memcache
      port: 11211
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: memcached
spec:
  # Each replica would be a separate store. For failover, use the Helm chart.
  replicas: 1
  serviceName: memcached
  selector:
    matchLabels:
      app.kubernetes.io/name: memcached
  template:
    metadata:
      labels:
        app.kubernetes.io/name: memcached
    spec:
      # The server writes a snapshot on shutdown.
      terminationGracePeriodSeconds: 60
      # Service variables could begin with RAFTCACHED_, and collide with the program's settings.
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
        - name: memcached
          image: registry.example/raftcached:TAG
          command: [memcached]
          # Keep the prefix of your framework's sessions; this one is that of Rails.
          args: ['-m', '256', '--keep', '_session_id:', '--cache-mode', '--when-full', 'evict']
          ports:
            - name: memcache
              containerPort: 11211
          # The port opens once the data is loaded.
          startupProbe:
            tcpSocket:
              port: memcache
            periodSeconds: 1
            failureThreshold: 1800
          livenessProbe:
            exec: { command: [healthcheck] }
            timeoutSeconds: 10
            failureThreshold: 6
          readinessProbe:
            tcpSocket:
              port: memcache
            periodSeconds: 1
          # 1.6 times -m, plus 300 MiB for the process and for a command such as backup.
          resources:
            limits:
              memory: 710Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - name: data
              mountPath: /data
            # A backup passes through this directory on its way to or from kubectl exec.
            - name: tmp
              mountPath: /tmp
      volumes:
        - name: tmp
          emptyDir: {}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 2Gi
