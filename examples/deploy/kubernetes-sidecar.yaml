# An application with a proxy of its own at 127.0.0.1:11211, for the Helm release sessions. The
# application's connections then outlast a pod of the store.
# The proxy is a native sidecar (Kubernetes 1.29): it starts before the application, and stops after it.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: application
spec:
  replicas: 2
  selector:
    matchLabels: { app.kubernetes.io/name: application }
  template:
    metadata:
      labels: { app.kubernetes.io/name: application }
    spec:
      # Service variables would begin with RAFTCACHED_, and collide with the program's settings.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        seccompProfile: { type: RuntimeDefault }
      initContainers:
        - name: proxy
          image: registry.example/raftcached:TAG
          restartPolicy: Always
          args: [proxy, '--server=sessions:11211']
          # The kubelet cannot reach a port on the pod's loopback address.
          startupProbe:
            exec: { command: [healthcheck] }
            periodSeconds: 1
            failureThreshold: 120
          livenessProbe:
            exec: { command: [healthcheck] }
            timeoutSeconds: 10
            failureThreshold: 6
          resources:
            requests: { cpu: 100m, memory: 128Mi }
            limits: { memory: 768Mi }
          securityContext:
            runAsUser: 1000
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
      containers:
        - name: application
          image: registry.example/application
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
