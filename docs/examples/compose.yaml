# Three nodes with mutual TLS, and a gateway. It needs the image of `make image`; see
# operations/kubernetes.md in the manual.
name: kv

x-kv: &kv
  image: kv
  pull_policy: never
  read_only: true
  restart: unless-stopped
  depends_on: {keys: {condition: service_completed_successfully}}

x-node: &node
  <<: *kv
  entrypoint: [kvd, --config=/config/cluster.yaml, --dir=/var/lib/kv/data, --monitor=127.0.0.1:7480]
  healthcheck: {test: [CMD-SHELL, "kvctl ready 127.0.0.1:7480 || exit 1"]}

services:
  # Runs once before the others, and gives each of them only its own key. No other container can
  # read the CA's key. It runs as root, because new volumes belong to root.
  keys:
    image: kv
    pull_policy: never
    read_only: true
    network_mode: none
    user: "0:0"
    working_dir: /ca
    healthcheck: {disable: true}
    volumes: [ca:/ca, db1-config:/out/db1, db2-config:/out/db2, db3-config:/out/db3, gate-config:/out/gate,
              admin-config:/out/admin]
    command:
      - sh
      - -ec
      - |
        # An existing cluster keeps its first number of partitions; see `kvctl partition add`.
        partitions=$$(grep -s '^partitions:' cluster.yaml || echo 'partitions: 1')
        cat >cluster.yaml <<END
        cluster: kv
        $$partitions
        security: keys
        nodes:
          - {id: 1, endpoint: "tcp://db1:7400", listen: "tcp://*:7400"}
          - {id: 2, endpoint: "tcp://db2:7400", listen: "tcp://*:7400"}
          - {id: 3, endpoint: "tcp://db3:7400", listen: "tcp://*:7400"}
        END
        kvctl keygen --cluster . --days 7300
        give() {
          install -C -m 644 cluster.yaml /out/$$1/cluster.yaml
          install -C -D -m 600 -o 7400 -g 7400 keys/$$2.pem /out/$$1/keys/$$2.pem
        }
        give db1 node-1
        give db2 node-2
        give db3 node-3
        give gate user-gateway
        give admin user-admin
        rm -f /out/gate/keys/user-admin.pem

  db1:
    <<: *node
    command: [--node=1]
    volumes: [db1:/var/lib/kv, db1-config:/config:ro]
  db2:
    <<: *node
    command: [--node=2]
    volumes: [db2:/var/lib/kv, db2-config:/config:ro]
  db3:
    <<: *node
    command: [--node=3]
    volumes: [db3:/var/lib/kv, db3-config:/config:ro]

  # It adds the gateway's user, and then waits for `docker compose exec admin kvctl ...`.
  admin:
    <<: *kv
    init: true
    command: [sh, -c, "until kvctl user add gateway --role gateway -q; do sleep 1; done; exec sleep infinity"]
    environment: {KV_CLUSTER: /config}
    healthcheck: {test: [CMD-SHELL, "kvctl user list | grep -q '^gateway ' || exit 1"]}
    volumes: [admin-config:/config:ro]

  # It has no TLS, so its ports are published only on loopback. Clients must log in.
  gate:
    <<: *kv
    command: [kvgate, --plaintext, --redis=0.0.0.0:6379, --http=0.0.0.0:7380]
    environment: {KV_CLUSTER: /config, KV_IDENTITY: /config/keys/user-gateway.pem}
    healthcheck: {test: [CMD-SHELL, "kvctl ready 127.0.0.1:7380 || exit 1"]}
    volumes: [gate-config:/config:ro]
    ports: ["127.0.0.1:6379:6379", "127.0.0.1:7380:7380"]

volumes: {ca: {}, db1: {}, db2: {}, db3: {}, db1-config: {}, db2-config: {}, db3-config: {}, gate-config: {}, admin-config: {}}
