# The guide is docs/deployments/kubernetes.md.

# The image with its tag. Only a published chart has a default.
image: ''
imagePullSecrets: []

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

# Each pod's volume. Allow four times the memory. Kubernetes refuses later changes of these values.
storage:
  size: 8Gi
  className: ''

# A Secret with the entry cluster.key, and with a login also the entry users. Tools that only render the
# chart, such as Argo CD, need this Secret, because each rendering would create a new key.
# With a login, a PodMonitor also reads the entries user and password.
existingSecret: ''

login:
  enabled: false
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

# Set this to null on OpenShift, which assigns the IDs.
runAs: 1000

# Every pod serves /metrics on port 9150.
metrics:
  # A PodMonitor for the Prometheus Operator, and the labels by which your Prometheus selects it.
  podMonitor: false
  labels: {}

backups:
  enabled: false
  every: 1h
  keep: 24
  # Room for twice as many backups as are kept, because those of a lost cluster stay.
  size: 8Gi
  className: ''

# The name of the Service and the pods, if not that of the release.
fullnameOverride: ''
