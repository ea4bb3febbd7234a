# docs/operations/kubernetes.md explains the tasks.

image: kv # the result of `make image`, in a registry that your hosts can reach
imagePullSecrets: []

# The number of nodes: at least 3, or 1 for a trial. Change it with helm, never with `kubectl scale`.
replicas: 3

# These five are fixed by the first installation.
partitions: "" # empty: 1, or that of an existing release; add more with `kvctl partition add`
security: keys # mutual TLS; or none
clusterDomain: cluster.local
storage: 10Gi # for each node
storageClass: ""

keysSecret: "" # the Secret of `kvctl keygen -o secret`; default: RELEASE-keys
certManagerIssuer: {} # replaces keysSecret; for example {name: kv-ca, kind: Issuer}

memory: 2Gi # a node's request and limit; the node fits its buffers to it
cpu: 1 # a node's request
onePerHost: true # false lets nodes share a host, for a trial
nodeSelector: {}
tolerations: []
podAnnotations: {}

options: [] # further options of kvd, such as [--log-format, json]
levelMax: "" # holds the feature level during an upgrade
procedures: {} # a volume with procedure files, such as {configMap: {name: procedures}}
ipv6: false # listen on IPv6 too, which pods without an IPv4 address need
podMonitor: false # PodMonitors for the Prometheus operator, of the nodes and the gateways

# How long a new pod stays unready, which is the pause between two pods of an update or a drain. Keep
# it above the time for which DNS caches an address, so that clients find one pod again before the
# next one stops.
minReadySeconds: 35
stopWaitSeconds: 600 # the longest that a node delays its stop while a majority needs it

gateway:
  replicas: 0
  tlsSecret: "" # has tls.crt and tls.key; default: RELEASE-gateway
  plaintext: false # no TLS, as in a service mesh; clients still log in
  options: [] # further options of kvgate
  resources: {} # with TLS, add 200Mi of memory for every 1000 HTTP watches

balance:
  every: "" # such as 10m: keeps the partitions even by size and load; empty: off
  options: [] # further options of `kvctl partition even`, such as [--by, both]

backup:
  schedule: "" # as in cron; empty: no backups
  timeZone: "" # of the schedule, such as Europe/Berlin; empty: that of the control plane
  keep: 24
  storage: 20Gi
  storageClass: ""
  accessMode: ReadWriteMany # a restore mounts the volume on several hosts
  keySecret: "" # has backup.key, which encrypts backups and decrypts a restore
  uploader: {} # replaces the volume: a container that sends /backups/backup.kvb to a bucket
  downloader: {} # replaces `restore`: a container that fetches /backups/backup.kvb

restore: "" # CLAIM/FILE: the backup that a new cluster starts from
