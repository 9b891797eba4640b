# The guide is docs/deployments/kubernetes.md.

# The image with its tag. Only a published chart has a default.
image: ''
imagePullSecrets: []
# global.imageRegistry replaces the registry in image, and global.imagePullSecrets adds to this list.

# 3 pods survive one failure, and 5 survive two.
replicas: 3

# The memory for items in MiB, as memcached's -m. Every pod holds all items, and its limit follows from this value.
memory: 256

# The prefixes of your sessions. All other keys are cache. An upgrade adds new entries, but never removes one.
keep: []
# The forms of sessions without a prefix, such as '{hex:64}'.
keepId: []
# The prefixes and suffixes of keys that are cache nevertheless. After the installation, use raftcached config.
except: []
exceptSuffix: []

# Further options of raftcached serve, such as [-c, '4096'].
extraArgs: []
# Further variables of the servers, such as [{ name: TZ, value: Europe/Paris }].
extraEnvVars: []

# Each pod's volume. Allow four times the memory. Kubernetes refuses later changes of these values.
storage:
  size: 8Gi
  className: ''

# A Secret with the entry cluster.key, and with a login also the entry users. Tools that only render the
# chart, such as Argo CD, need this Secret, because each rendering would create a new key.
# With a login, a PodMonitor also reads the entries user and password.
existingSecret: ''

login:
  # true requires a login. Only false turns an existing login off, so that a forgotten value does not.
  enabled: null
  # These two apply only without existingSecret. An empty password is generated once.
  user: app
  password: ''

scheduling:
  # Set this to false to try the chart on fewer nodes than pods.
  onePerNode: true
  cpu: 250m
  nodeSelector: {}
  tolerations: []
  priorityClassName: ''

# The servers' affinity, in addition to onePerNode. Its nodeAffinity applies to all pods.
affinity: {}
# These replace the preference for different zones. Without a labelSelector, a constraint counts the servers.
topologySpreadConstraints: []

# These replace the servers' requests and limits, which follow from memory and scheduling.cpu.
# A CPU limit is also the default for the backups and the hooks.
resources: {}

# For all pods. The labels app.kubernetes.io/name, instance and component select the pods, and cannot be changed.
podLabels: {}
podAnnotations: {}
# For all objects, including the pods and the hooks' Jobs.
commonLabels: {}
commonAnnotations: {}

# Set this to false on OpenShift, which assigns the IDs. Outside a parent chart, null means the same.
runAs: 1000

# With OnDelete, an upgrade restarts no pod, and a pod gets the new values when you delete it.
updateStrategy:
  type: RollingUpdate

# One Job checks the pods before an upgrade, on port 9150. Afterwards, another adds to the lists and waits
# until removed pods have lost their votes, on port 11211.
# Their pods opt out of Istio, Linkerd, Kuma and Consul, because a sidecar would keep a Job from ending.
# If your mesh admits only its members, opt in here, and ask the mesh for a native sidecar.
hooks:
  podLabels: {}
  podAnnotations: {}
  resources: {}

# Every pod serves /metrics on port 9150.
metrics:
  # A PodMonitor for the Prometheus Operator, and the labels by which your Prometheus selects it.
  podMonitor: false
  labels: {}

backups:
  enabled: false
  every: 1h
  keep: 24
  # Also back up the cached keys.
  withCache: false
  # Room for twice as many backups as are kept, because those of a lost cluster stay.
  size: 8Gi
  className: ''
  resources: {}

# The name of the Service and the pods. The default is the release's name, or RELEASE-raftcached in a dependency.
fullnameOverride: ''
