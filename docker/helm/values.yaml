# Sources/Manual/Kubernetes.md explains these values.

# The number of voters. Change it with `helm upgrade`, which removes surplus members before their pods stop.
replicas: 3
# Further pods, which hold replicas of namespaces but do not vote in the namespace `default`.
hosts: 0

# Replaces the name of the objects, for example in a subchart. Fixed after installation.
fullnameOverride: ""

# Part of the cluster's name. Increase it for each restore under the same release name, and keep it afterwards.
generation: 1

image:
  repository: parley
  # Defaults to the chart's appVersion.
  tag: ""
  # Such as sha256:0123…; replaces the tag.
  digest: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The DNS suffix of the Kubernetes cluster. Fixed after installation.
clusterDomain: cluster.local

# Each pod's volume. Fixed after installation.
storage:
  size: 8Gi
  # Empty for the default StorageClass.
  className: ""

# A node derives its memory budget from the limit.
resources:
  requests: {cpu: 250m, memory: 1Gi}
  limits: {memory: 1Gi}

# By default, a generated secret gives the cluster TLS and authentication. None is generated with allowInsecure,
# tls.secretName or auth.secretName.
secret:
  # An existing Secret whose key `secret` is the output of `parley secret`. Needed with `helm template` and Argo CD.
  name: ""

# Serves plain HTTP and, without auth.secretName, gives every client that can connect full access.
allowInsecure: false

tls:
  # A Secret with your own tls.crt, tls.key and ca.crt. TLS cannot be turned on or off after installation.
  secretName: ""

auth:
  # A Secret whose key `password` is the password of the user root. Enables authentication.
  secretName: ""
  # Lets service accounts log in, through the issuer `kubernetes`.
  kubernetes:
    enabled: false
    # The API server. Nodes send it their own service account's token to read its keys.
    url: https://kubernetes.default.svc
    # The tokens' issuer, as in `kubectl get --raw /.well-known/openid-configuration`.
    aliases: [https://kubernetes.default.svc.cluster.local]
    audience: parley
    # Such as payments: {serviceAccount: "NAMESPACE:NAME", user: payments-app, ttl: 1h}. The name may end with *.
    # An exact name admits only the first account that logs in. `uid` names the account instead; "*" admits any.
    bindings: {}

# Set either `url` or `claimName` to enable scheduled backups.
backup:
  # A bucket, such as s3://my-bucket/parley.
  url: ""
  # A Secret with the bucket's AWS_* variables. Not needed if `serviceAccount` has a role through IRSA or EKS Pod Identity.
  secretName: ""
  # A ReadWriteMany PersistentVolumeClaim.
  claimName: ""
  every: 1h
  keep: 24
  # Public keys (age1…) to which the backups are encrypted.
  recipients: []

# Starts a new cluster from backups. Set either `url` or `claimName`. Each generation is restored only once.
restore:
  # A bucket with scheduled backups, usually the same as backup.url. Needs a new `generation`.
  url: ""
  # With `url`: latest, or a time such as 2026-11-22T10:00:00Z.
  at: latest
  # With `url`: a Secret with AWS_* variables that may read the bucket. Defaults to backup.secretName.
  secretName: ""
  # A PersistentVolumeClaim that every pod can mount.
  claimName: ""
  # The arguments of `parley restore`, with paths relative to that volume, such as [cluster.parley].
  # With `url`, only further options, such as [--without-namespace, cache].
  args: []
  # A Secret whose key `identity` has the private keys for encrypted backups. Only the init container mounts it.
  identitySecretName: ""

etcd:
  # Also serves the etcd API, on port 2379.
  enabled: false
  # Further ports, by the Parley namespace that they serve, such as {k8s: 2380}.
  namespaces: {}

consul:
  # Also serves the Consul API, on port 8500.
  enabled: false
  namespaces: {}
  # Empty for dc1.
  datacenter: ""

dns:
  # Also serves DNS, on port 53 of the Service NAME-dns.
  enabled: false
  # As --dns-domain and --dns-publish.
  domains: []
  publish: []
  # A fixed address for that Service, to which the cluster's DNS can forward.
  clusterIP: ""

# The source of each node's --zone: `nodeName`, or `topologyLabel` for the pod's label topology.kubernetes.io/zone.
# Kubernetes sets that label with the feature PodTopologyLabelsAdmission. A zone has at most 63 characters.
zoneFrom: ""

# Parley does not call the Kubernetes API, so the account's token is not mounted.
serviceAccount:
  create: false
  # An existing account, or the name of the new one.
  name: ""
  # For IRSA: {eks.amazonaws.com/role-arn: ARN}.
  annotations: {}

networkPolicy:
  enabled: true
  # NetworkPolicy peers that may connect. The default is every pod in the release's namespace; [] admits no client.
  clients:
    - podSelector: {}

serviceMonitor:
  # Needs the Prometheus Operator.
  enabled: false
  interval: 30s
  labels: {}
  # A Secret whose key ca.crt is the output of `parley ca`. Needed with the cluster's secret.
  caSecretName: ""
  # A Secret with a client's tls.crt and tls.key. Needed with TLS but without authentication.
  clientSecretName: ""

# How long a node may take to load its data, and how long it may be unresponsive afterwards, before it is restarted.
probes:
  startupSeconds: 600
  livenessSeconds: 60

# How long a rolling update waits after each pod is ready. Keep it above the time for which DNS caches an old address.
minReadySeconds: 35

# Further options of `parley serve`, such as {name: PARLEY_LOG_FORMAT, value: json}.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

# Also for the pods of the chart's Jobs.
podLabels: {}
podAnnotations: {}
# For the pods of the chart's Jobs, such as {linkerd.io/inject: disabled}. An injected sidecar can keep a Job from finishing.
hookPodAnnotations: {}
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 970
  runAsGroup: 970
  fsGroup: 970
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
priorityClassName: ""
nodeSelector: {}
tolerations: []
# Replaces the default, which prefers a different machine and zone for each pod.
affinity: {}
# A constraint without a labelSelector applies to this release's nodes.
topologySpreadConstraints: []
