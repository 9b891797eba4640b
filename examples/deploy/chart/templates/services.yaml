{{- $labels := include "raftcached.labels" (list . "server") }}
apiVersion: v1
kind: Service
metadata: {{- include "raftcached.metadata" (dict "root" .) | nindent 2 }}
spec:
  selector: {{- $labels | nindent 4 }}
  ports:
    - { name: memcache, port: 11211 }
---
# Names each pod. The pods need these names before they are ready, because they become ready together.
apiVersion: v1
kind: Service
metadata: {{- include "raftcached.metadata" (dict "root" . "suffix" "-peers") | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- $labels | nindent 4 }}
  ports:
    - { name: peers, port: 6001 }
    - { name: peers-udp, port: 6001, protocol: UDP }
