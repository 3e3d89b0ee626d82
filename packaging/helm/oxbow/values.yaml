# docs/operate/kubernetes.md has examples.
# With these defaults, the chart runs one broker that stores everything on a volume.

# For a parent chart whose dependency has `condition: oxbow.enabled`.
enabled: true

# The name of the StatefulSet and the Service. Empty: RELEASE-oxbow, or the release's name if that contains "oxbow".
# Each alias of this chart in a parent chart needs its own.
fullnameOverride: ""

image:
  # Build the image from packaging/Containerfile, and push it to your registry.
  repository: localhost/oxbow
  # Empty: the chart's appVersion. It may end with @sha256:DIGEST.
  tag: ""
  pullPolicy: IfNotPresent
  # Names of Secrets.
  pullSecrets: []

# The number of brokers. More than one needs cluster.metadataStoreUrl.
replicas: 1

# The stores that brokers share. The chart installs none of them.
cluster:
  # The setting clusterName. Empty: standalone.
  name: ""
  # postgresql://USER@HOST:PORT/DATABASE?PARAMETERS without a password, or zk:HOST:PORT,HOST:PORT/CHROOT
  metadataStoreUrl: ""
  # zk+hierarchical://HOST:PORT;HOST:PORT/ROOT. Empty: bucket.url, or /ledgers below ZooKeeper's chroot.
  bookkeeperMetadataServiceUri: ""
  # Join the running Pulsar cluster at these addresses as a guest.
  guest: false

# The login for cluster.metadataStoreUrl, or for the target of `oxbowctl metadata move`. For TLS, list a Secret in
# `secrets`, and name its files in the URL: ?sslmode=verify-full&sslrootcert=/etc/oxbow/secrets/NAME/ca.crt
postgresql:
  # A Secret with the role's password. Brokers read it for each connection, so a rotation needs no restart.
  passwordSecret: ""
  # Its key. Empty: password.
  passwordKey: ""

# An existing bucket. With `url` and cluster.metadataStoreUrl, brokers need neither BookKeeper nor a volume.
bucket:
  # The setting storageUrl of a new installation: s3://BUCKET/PREFIX?endpoint=URL&region=NAME, gs://BUCKET/PREFIX or
  # azblob://CONTAINER/PREFIX?account=NAME. Leave it empty for a bucket that you add with `oxbowctl storage register`.
  url: ""
  # A Secret whose key `credentials` has the format of ~/.aws/credentials. Brokers follow its changes without a restart.
  credentialsSecret: ""
  # Instead of a Secret: the IAM role to assume with the web identity of serviceAccountName.
  roleArn: ""

# For a cloud's workload identity; docs/operate/kubernetes-clouds.md has examples.
serviceAccount:
  # Create the account that serviceAccountName names. It gets no rights in Kubernetes.
  create: false
  # After changing the identity here, restart the brokers.
  annotations: {}

# Any other setting of docs/reference/configuration.md. A change restarts the brokers, one at a time.
settings: {}

# Names of Secrets. Each key becomes the file /etc/oxbow/secrets/NAME/KEY, which settings can refer to.
secrets: []

tls:
  # A Secret with tls.crt and tls.key. It replaces the plain ports with TLS ports.
  secretName: ""
  # The key of that Secret with the authority that signed the certificate. Empty: the system's authorities.
  caKey: ca.crt
  # Keep the plain ports open too, inside the Kubernetes cluster.
  keepPlainPorts: false

# The schema registry with Confluent's API, on port 8081 of `service`, or 8444 with TLS.
schemaRegistry:
  enabled: false

# The Service at which clients begin.
service:
  # LoadBalancer and NodePort expose the REST API, the console and the schema registry. Other clients need `outside`.
  type: ClusterIP
  annotations: {}
  labels: {}
  loadBalancerSourceRanges: []
  loadBalancerClass: ""
  # Cluster or Local. Empty: Cluster, which hides the clients' addresses.
  externalTrafficPolicy: ""

# The name to which a single broker sends clients inside the Kubernetes cluster.
#   service: NAME-0-inside.NAMESPACE.svc.cluster.local, which keeps its address when the pod is replaced.
#   pod: the pod's name, for clients that cannot reach a Service's address. After a restart, they wait for DNS caches.
# Empty: service, but pod on the TLS ports, because your certificate may lack the Service's name.
advertise: ""

# Access from outside the Kubernetes cluster, through one Service for each broker.
outside:
  # One entry for each broker, in the order of the pods. `host` and the ports are what clients connect to:
  #   - {host: oxbow-0.example.com, kafkaPort: 9094, pulsarPort: 6650, annotations: {}}
  # Each port is optional. With the type NodePort, these are the node ports.
  brokers: []
  # LoadBalancer, NodePort, or ClusterIP for a gateway of your own.
  type: LoadBalancer
  annotations: {}
  labels: {}
  loadBalancerSourceRanges: []
  loadBalancerClass: ""
  externalTrafficPolicy: ""
  # Open these Services, or `service`, although settings.authenticationEnabled is not set.
  allowWithoutAuthentication: false

# Limits who may connect to the brokers, if the cluster's network plugin enforces it. Each list holds the peers of a
# NetworkPolicy's `from`. The brokers always reach each other.
networkPolicy:
  enabled: false
  # For the ports of `service`. Empty: the pods of the release's namespace.
  clients: []
  # For the HTTP port, which has the metrics.
  monitoring: []
  # For the ports that `outside` and `service` expose. Empty: everybody, also inside the Kubernetes cluster.
  outside: []

# The data directory. Its volumes are kept when the release is uninstalled or scaled down.
persistence:
  # Only a cluster can do without.
  enabled: true
  size: 20Gi
  # Empty: the default class.
  storageClass: ""
  # For a single broker: a PersistentVolumeClaim of your own, instead of size and storageClass.
  existingClaim: ""

resources:
  requests:
    cpu: 500m
    memory: 512Mi

shutdown:
  # The time between the removal of a pod from the Service and its SIGTERM.
  delaySeconds: 5
  # The setting brokerShutdownTimeoutMs. Half of it is for the drain.
  timeoutSeconds: 60

# A Job that runs `oxbowd --restore-metadata` with the first broker's settings and volume. It needs `replicas: 0`.
restore:
  enabled: false
  # The id that an earlier Job has printed after its list of losses. Empty: it restores only if nothing is lost.
  acceptLoss: ""
  # Further options, such as --restored-storage=NAME or --register-storage=NAME=URI.
  extraArgs: []

# How long a broker may take to start, for example to replay its journal or to recover from a failover of PostgreSQL.
startupSeconds: 600
# The pause after each broker of a rolling update. It lets the clients' caches of the pod's old address expire.
minReadySeconds: 30
# OrderedReady or Parallel. A cluster needs OrderedReady, so that an update pauses, and waits while a broker is not ready.
# To change it, first run `kubectl delete statefulset NAME --cascade=orphan`, which leaves the pods running.
# Empty: Helm keeps that of a running StatefulSet, and gives a new cluster OrderedReady. `helm template` and tools such
# as Argo CD cannot see what runs, and render Parallel.
podManagementPolicy: ""

# Allows one broker at a time to be evicted. A single broker gets none.
podDisruptionBudget:
  enabled: true

# Needs the Prometheus Operator.
podMonitor:
  enabled: false
  labels: {}
  # Further fields of the podMetricsEndpoints entry, such as interval, authorization or tlsConfig.
  # With authentication, it needs a login whose role is in settings.metricsRoles.
  endpoint: {}

# Set runAsUser, runAsGroup and fsGroup to null where the platform assigns them.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault

# Where the brokers listen: 0.0.0.0, or "::" for IPv6.
bindAddress: 0.0.0.0
# The DNS suffix of the Kubernetes cluster.
clusterDomain: cluster.local

# The label that names a node's zone. Brokers spread over its values, and take brokerZone from the same label of their
# pod. Empty: neither. Kubernetes copies only this label and topology.kubernetes.io/region to a pod, and only from 1.35
# on. docs/operate/zones.md shows another way.
zoneLabel: topology.kubernetes.io/zone

# These go into the pod as they are. Without an affinity, brokers prefer separate nodes.
affinity: {}
nodeSelector: {}
tolerations: []
topologySpreadConstraints: []
priorityClassName: ""
serviceAccountName: ""
podAnnotations: {}
podLabels: {}
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
