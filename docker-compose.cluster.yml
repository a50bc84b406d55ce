# Three nodes, two routers and a balancer. The API is on port 8000. Set RINGHOLD_REDIS_PORT=6379 to serve Redis clients, too.
# Without authentication, the ports are published only on loopback.
#
#   deploy/cluster secure                                                      # authentication, TLS and persistence, in .env and secrets/
#   docker compose -f docker-compose.cluster.yml up -d --build --wait          # docker-compose (v1): without --wait
#   deploy/cluster add-node                                                    # one more node, with a volume of its own
#   deploy/cluster apply                                                       # apply a changed .env or image, node by node
#   docker compose -f docker-compose.cluster.yml --profile watch up -d prometheus grafana       # on 9090 and 3000
#   docker compose -f docker-compose.cluster.yml --profile backup up -d --no-deps backup        # a backup every day
#   docker compose -f docker-compose.cluster.yml run --rm config                                # apply deploy/ringhold.yaml
#
# After a change of the settings or the image, `up` restarts all nodes at once, which loses the items without RINGHOLD_PERSIST=true.
#
# Every setting in `.env` or the environment reaches the containers, except the addresses, zones and data folder, which this file and
# the image fix. docs/operate/compose.md is the manual.
#
# Only Compose reads the following variables. Paths must be absolute or begin with `./`.
#
#   RINGHOLD_PORT             The API's port on the host, 8000 by default. Without authentication it is on loopback, unless it has an
#                             address, as in 0.0.0.0:8000.
#   RINGHOLD_REDIS_BIND       The host address of the Redis port: 127.0.0.1 by default, or 0.0.0.0 with authentication.
#   HAPROXY_CERTS             A folder with the balancer's tls.crt and tls.key, which turns on TLS. User 99 must be able to read them.
#   RINGHOLD_INNER_URL        The API's address for `backup` and `config`. If port 8000 needs TLS, use http://balancer:8080.
#   RINGHOLD_CONFIG           The document that `config` applies.
#   RINGHOLD_NODE_4 to _9     1 runs that node. Leave these to `deploy/cluster add-node` and `remove-node`.
#   RINGHOLD_LOG_FILE_SIZE    The size of each of a container's five log files. For another driver than json-file, give the services
#                             `logging: {driver: NAME}` in an override file.
#   BACKUP_EVERY, BACKUP_KEEP                 The interval and the number of scheduled backups.
#   PROMETHEUS_PORT, GRAFANA_PORT             Their ports on the host's loopback address.
#   PROMETHEUS_KEY_FILE                       The file with Prometheus' API key.
#   GRAFANA_PASSWORD                          The password of Grafana's user `admin`, which Grafana reads only at its first start.
#   RINGHOLD_IMAGE, HAPROXY_IMAGE, PROMETHEUS_IMAGE, GRAFANA_IMAGE        The images.
#   RINGHOLD_BASE, RINGHOLD_BUILDER           The base image, and the image that compiles the sources.
#   RINGHOLD_PROFILE          The Cargo profile. `release` builds sooner than `dist`, and `dev` is not optimised.
#   RINGHOLD_TARGET           The Dockerfile's stage. `host` copies target/release/ringhold instead of compiling. Without BuildKit, a
#                             missing binary does not fail the build, but the containers cannot start.

# By default, Docker keeps all output of a container, on the disk that also holds the nodes' volumes.
x-logging: &logging
  driver: json-file
  options:
    max-size: ${RINGHOLD_LOG_FILE_SIZE:-20m}
    max-file: "5"

x-ringhold: &ringhold
  image: ${RINGHOLD_IMAGE:-ringhold:local}
  restart: unless-stopped
  logging: *logging
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  networks: [ringhold]

# An empty value means the default in docs/reference/settings.md.
x-shared-settings: &shared-settings
  CACHE_MAX_TTL: ${CACHE_MAX_TTL:-}
  CACHE_METRICS_ENABLED: ${CACHE_METRICS_ENABLED:-}
  CACHE_PERFORMANCE_TRACKING: ${CACHE_PERFORMANCE_TRACKING:-}
  RINGHOLD_CLUSTER_SECRET: ${RINGHOLD_CLUSTER_SECRET:-}
  RINGHOLD_CLUSTER_SECRET_FILE: ${RINGHOLD_CLUSTER_SECRET_FILE:-}
  RINGHOLD_INTERNAL_CERT_FILE: ${RINGHOLD_INTERNAL_CERT_FILE:-}
  RINGHOLD_INTERNAL_KEY_FILE: ${RINGHOLD_INTERNAL_KEY_FILE:-}
  RINGHOLD_INTERNAL_CA_FILE: ${RINGHOLD_INTERNAL_CA_FILE:-}
  RINGHOLD_INTERNAL_ALLOW_PLAIN: ${RINGHOLD_INTERNAL_ALLOW_PLAIN:-}
  RUST_LOG: ${RUST_LOG:-}
  RINGHOLD_LOG_FORMAT: ${RINGHOLD_LOG_FORMAT:-}
  OTEL_SDK_DISABLED: ${OTEL_SDK_DISABLED:-}
  OTEL_TRACES_EXPORTER: ${OTEL_TRACES_EXPORTER:-}
  OTEL_EXPORTER_OTLP_ENDPOINT: ${OTEL_EXPORTER_OTLP_ENDPOINT:-}
  OTEL_EXPORTER_OTLP_TRACES_ENDPOINT: ${OTEL_EXPORTER_OTLP_TRACES_ENDPOINT:-}
  OTEL_EXPORTER_OTLP_HEADERS: ${OTEL_EXPORTER_OTLP_HEADERS:-}
  OTEL_EXPORTER_OTLP_TRACES_HEADERS: ${OTEL_EXPORTER_OTLP_TRACES_HEADERS:-}
  OTEL_EXPORTER_OTLP_TIMEOUT: ${OTEL_EXPORTER_OTLP_TIMEOUT:-}
  OTEL_EXPORTER_OTLP_TRACES_TIMEOUT: ${OTEL_EXPORTER_OTLP_TRACES_TIMEOUT:-}
  OTEL_TRACES_SAMPLER: ${OTEL_TRACES_SAMPLER:-}
  OTEL_TRACES_SAMPLER_ARG: ${OTEL_TRACES_SAMPLER_ARG:-}
  OTEL_RESOURCE_ATTRIBUTES: ${OTEL_RESOURCE_ATTRIBUTES:-}
  OTEL_SERVICE_NAME: ${OTEL_SERVICE_NAME:-}
  RINGHOLD_WORKERS: ${RINGHOLD_WORKERS:-}

x-node-settings: &node-settings
  <<: *shared-settings
  # Limits are per node. These defaults are only for a new cluster, so that removing a limit from .env evicts nothing.
  RINGHOLD_INITIAL_MAX_MEMORY: ${RINGHOLD_INITIAL_MAX_MEMORY:-268435456}
  RINGHOLD_INITIAL_MAX_ITEMS: ${RINGHOLD_INITIAL_MAX_ITEMS:-0}
  CACHE_BACKEND: ${CACHE_BACKEND:-}
  CACHE_STRATEGY: ${CACHE_STRATEGY:-}
  CACHE_MAX_MEMORY: ${CACHE_MAX_MEMORY:-}
  CACHE_MAX_ITEMS: ${CACHE_MAX_ITEMS:-}
  CACHE_DEFAULT_TTL: ${CACHE_DEFAULT_TTL:-}
  CACHE_CLEANUP_INTERVAL: ${CACHE_CLEANUP_INTERVAL:-}
  CACHE_COMPRESSION_ENABLED: ${CACHE_COMPRESSION_ENABLED:-}
  CACHE_ENCRYPTION_ENABLED: ${CACHE_ENCRYPTION_ENABLED:-}
  CACHE_ADVISER_ENABLED: ${CACHE_ADVISER_ENABLED:-}
  CACHE_COMPRESSION_THRESHOLD: ${CACHE_COMPRESSION_THRESHOLD:-}
  CACHE_ENCRYPTION_KEY: ${CACHE_ENCRYPTION_KEY:-}
  CACHE_DISCARD_UNREADABLE: ${CACHE_DISCARD_UNREADABLE:-}
  CACHE_SERIALIZATION_FORMAT: ${CACHE_SERIALIZATION_FORMAT:-}
  REDIS_URL: ${REDIS_URL:-}
  REDIS_DB: ${REDIS_DB:-}
  REDIS_PASSWORD: ${REDIS_PASSWORD:-}
  REDIS_CA_FILE: ${REDIS_CA_FILE:-}
  MEMCACHED_URL: ${MEMCACHED_URL:-}
  DATABASE_URL: ${DATABASE_URL:-}
  FILE_CACHE_PATH: ${FILE_CACHE_PATH:-}
  CACHE_WRITE_STORE: ${CACHE_WRITE_STORE:-}
  CACHE_WRITE_BEHIND_MAX: ${CACHE_WRITE_BEHIND_MAX:-}
  RINGHOLD_HEALTH_TLS: ${RINGHOLD_HEALTH_TLS:-}
  RINGHOLD_STORE: ${RINGHOLD_STORE:-}
  RINGHOLD_RANGES: ${RINGHOLD_RANGES:-}
  RINGHOLD_PERSIST: ${RINGHOLD_PERSIST:-}
  RINGHOLD_STOP_TIMEOUT: ${RINGHOLD_STOP_TIMEOUT:-}
  RINGHOLD_WAIT_FOR_PEERS: ${RINGHOLD_WAIT_FOR_PEERS:-}
  RINGHOLD_DRAIN_ON_STOP: ${RINGHOLD_DRAIN_ON_STOP:-}
  RINGHOLD_REJOIN: ${RINGHOLD_REJOIN:-}
  RINGHOLD_FEATURE_LEVEL: ${RINGHOLD_FEATURE_LEVEL:-}
  RINGHOLD_WEIGHT: ${RINGHOLD_WEIGHT:-}

x-router-settings: &router-settings
  <<: *shared-settings
  CACHE_MAX_KEY_LENGTH: ${CACHE_MAX_KEY_LENGTH:-}
  CACHE_MAX_VALUE_SIZE: ${CACHE_MAX_VALUE_SIZE:-}
  CACHE_MAX_BATCH_SIZE: ${CACHE_MAX_BATCH_SIZE:-}
  CACHE_MAX_BODY_SIZE: ${CACHE_MAX_BODY_SIZE:-}
  CACHE_SCRIPTS_ENABLED: ${CACHE_SCRIPTS_ENABLED:-}
  CACHE_SCRIPT_CPU_MS: ${CACHE_SCRIPT_CPU_MS:-}
  RINGHOLD_REDIS_VERSION: ${RINGHOLD_REDIS_VERSION:-}
  CACHE_CONSOLE_ENABLED: ${CACHE_CONSOLE_ENABLED:-}
  CACHE_ACCESS_LOG_ENABLED: ${CACHE_ACCESS_LOG_ENABLED:-}
  CACHE_ACCESS_LOG_WHOLE_KEYS: ${CACHE_ACCESS_LOG_WHOLE_KEYS:-}
  CACHE_ACCESS_LOG_SLOW_MS: ${CACHE_ACCESS_LOG_SLOW_MS:-}
  CACHE_SLOW_LOG_MS: ${CACHE_SLOW_LOG_MS:-}
  CACHE_SLOW_LOG_BYTES: ${CACHE_SLOW_LOG_BYTES:-}
  RINGHOLD_REDIS_PORT: ${RINGHOLD_REDIS_PORT:-}
  CACHE_AUTH_ENABLED: ${CACHE_AUTH_ENABLED:-}
  CACHE_API_KEY: ${CACHE_API_KEY:-}
  CACHE_JWT_SECRET: ${CACHE_JWT_SECRET:-}
  CACHE_JWT_PREVIOUS_SECRET: ${CACHE_JWT_PREVIOUS_SECRET:-}
  CACHE_JWT_AUDIENCE: ${CACHE_JWT_AUDIENCE:-}
  CACHE_JWT_JWKS: ${CACHE_JWT_JWKS:-}
  CACHE_JWT_JWKS_CA_FILE: ${CACHE_JWT_JWKS_CA_FILE:-}
  CACHE_JWT_ISSUER: ${CACHE_JWT_ISSUER:-}
  CACHE_JWT_AUDIENCE_CLAIM: ${CACHE_JWT_AUDIENCE_CLAIM:-}
  CACHE_JWT_SCOPES_CLAIM: ${CACHE_JWT_SCOPES_CLAIM:-}
  CACHE_JWT_NAMESPACES_CLAIM: ${CACHE_JWT_NAMESPACES_CLAIM:-}
  CACHE_JWT_ROLES_CLAIM: ${CACHE_JWT_ROLES_CLAIM:-}
  CACHE_JWT_ROLE_SCOPES: ${CACHE_JWT_ROLE_SCOPES:-}
  RINGHOLD_TRUSTED_PROXIES: ${RINGHOLD_TRUSTED_PROXIES:-}
  ALLOWED_ORIGINS: ${ALLOWED_ORIGINS:-}
  ALLOWED_HOSTS: ${ALLOWED_HOSTS:-}
  CACHE_STRICT_HOSTS: ${CACHE_STRICT_HOSTS:-}
  RATE_LIMIT_PER_MINUTE: ${RATE_LIMIT_PER_MINUTE:-}
  TLS_CERT_FILE: ${TLS_CERT_FILE:-}
  TLS_KEY_FILE: ${TLS_KEY_FILE:-}
  TLS_CLIENT_CA_FILE: ${TLS_CLIENT_CA_FILE:-}
  RINGHOLD_PROBE_PORT: ${RINGHOLD_PROBE_PORT:-}
  RINGHOLD_MAX_CONNECTIONS: ${RINGHOLD_MAX_CONNECTIONS:-}
  RINGHOLD_MAX_CONNECTIONS_PER_ADDRESS: ${RINGHOLD_MAX_CONNECTIONS_PER_ADDRESS:-}
  RINGHOLD_ROUTER_MEMORY: ${RINGHOLD_ROUTER_MEMORY:-}
  CACHE_REQUEST_TIMEOUT_MS: ${CACHE_REQUEST_TIMEOUT_MS:-}
  RINGHOLD_IDLE_TIMEOUT_MS: ${RINGHOLD_IDLE_TIMEOUT_MS:-}
  # Must be longer than the balancer takes to notice that a router is stopping.
  RINGHOLD_SHUTDOWN_DELAY_MS: ${RINGHOLD_SHUTDOWN_DELAY_MS:-3000}

x-node: &node
  <<: *ringhold
  command: [node]
  # It hands over its data before it stops, and saves the rest with RINGHOLD_PERSIST=true. The time needs a unit, as in 300s.
  stop_grace_period: ${RINGHOLD_STOP_TIMEOUT:-70s}
  healthcheck: &health
    test: [CMD, ringhold, health, --timeout, "2"]
    interval: 2s
    timeout: 3s
    retries: 5
    # A node reads the items on its own disk first.
    start_period: 600s

x-seeds: &seeds
  <<: *node-settings
  RINGHOLD_SEEDS: node-1:7400,node-2:7400,node-3:7400

x-joining: &joining
  <<: *node-settings
  RINGHOLD_JOIN: node-1:7400,node-2:7400,node-3:7400

# Added nodes must not depend on other nodes: after a full stop, those are ready only once the added ones are back with their items.
x-added-node: &added-node
  <<: *node
  # Prometheus finds all added nodes under this name.
  networks: {ringhold: {aliases: [node]}}

x-router: &router
  <<: *ringhold
  command: [router]
  stop_grace_period: 20s
  environment:
    <<: *router-settings
    RINGHOLD_NODES: node-1:7400,node-2:7400,node-3:7400
  healthcheck:
    test: [CMD, ringhold, health, --timeout, "2", "http://127.0.0.1:8000"]
    interval: 2s
    timeout: 3s
    retries: 5
    start_period: 60s
  depends_on:
    node-1: {condition: service_healthy}
    node-2: {condition: service_healthy}
    node-3: {condition: service_healthy}

services:
  node-1:
    <<: *node
    build:
      context: .
      dockerfile: deploy/Dockerfile
      target: ${RINGHOLD_TARGET:-image}
      args:
        BASE: ${RINGHOLD_BASE:-debian:12-slim}
        BUILDER: ${RINGHOLD_BUILDER:-rust:1-slim-bookworm}
        PROFILE: ${RINGHOLD_PROFILE:-dist}
    hostname: node-1
    environment: {<<: *seeds, RINGHOLD_ZONE: zone-1}
    volumes: ["node-1:/var/lib/ringhold"]

  node-2:
    <<: *node
    hostname: node-2
    environment: {<<: *seeds, RINGHOLD_ZONE: zone-2}
    volumes: ["node-2:/var/lib/ringhold"]

  node-3:
    <<: *node
    hostname: node-3
    environment: {<<: *seeds, RINGHOLD_ZONE: zone-3}
    volumes: ["node-3:/var/lib/ringhold"]

  # `deploy/cluster add-node` turns on the next of these in `.env`. They are in this file, and not in a profile, so that every `up` and
  # `down` includes them. They are assigned to the three zones in turn.
  node-4:
    <<: *added-node
    scale: ${RINGHOLD_NODE_4:-0}
    hostname: node-4
    environment: {<<: *joining, RINGHOLD_ZONE: zone-1}
    volumes: ["node-4:/var/lib/ringhold"]

  node-5:
    <<: *added-node
    scale: ${RINGHOLD_NODE_5:-0}
    hostname: node-5
    environment: {<<: *joining, RINGHOLD_ZONE: zone-2}
    volumes: ["node-5:/var/lib/ringhold"]

  node-6:
    <<: *added-node
    scale: ${RINGHOLD_NODE_6:-0}
    hostname: node-6
    environment: {<<: *joining, RINGHOLD_ZONE: zone-3}
    volumes: ["node-6:/var/lib/ringhold"]

  node-7:
    <<: *added-node
    scale: ${RINGHOLD_NODE_7:-0}
    hostname: node-7
    environment: {<<: *joining, RINGHOLD_ZONE: zone-1}
    volumes: ["node-7:/var/lib/ringhold"]

  node-8:
    <<: *added-node
    scale: ${RINGHOLD_NODE_8:-0}
    hostname: node-8
    environment: {<<: *joining, RINGHOLD_ZONE: zone-2}
    volumes: ["node-8:/var/lib/ringhold"]

  node-9:
    <<: *added-node
    scale: ${RINGHOLD_NODE_9:-0}
    hostname: node-9
    environment: {<<: *joining, RINGHOLD_ZONE: zone-3}
    volumes: ["node-9:/var/lib/ringhold"]

  # Nodes without a name: `up -d --scale node=2`. Every later `up` needs the same --scale, or it removes them. Their volumes are anonymous
  # and do not return after `down`, so use `stop` instead.
  node:
    <<: *node
    scale: 0
    environment: *joining
    volumes: ["/var/lib/ringhold"]

  router-1: *router
  router-2: *router

  balancer:
    # The published ports depend on authentication and on RINGHOLD_REDIS_PORT.
    extends:
      file: deploy/compose/authentication.yml
      service: CACHE_AUTH_ENABLED-${CACHE_AUTH_ENABLED:-false}
    image: ${HAPROXY_IMAGE:-haproxy:2.8}
    restart: unless-stopped
    logging: *logging
    networks: [ringhold]
    # HAPROXY_CERTS names a folder with tls.crt and tls.key, and turns on TLS. The default only fills the place of that folder.
    environment:
      HAPROXY_CERTS: ${HAPROXY_CERTS:-}
    volumes:
      - ./deploy/haproxy/haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro
      - ${HAPROXY_CERTS:-./deploy/haproxy}:/certs:ro
    depends_on:
      router-1: {condition: service_healthy}
      router-2: {condition: service_healthy}

  # Applies the configuration document at RINGHOLD_CONFIG, which must be an absolute path or begin with `./`, and exits.
  config:
    <<: *ringhold
    profiles: [config]
    restart: "no"
    command: [config, apply, /etc/ringhold.yaml, --yes, --wait, 5m]
    environment:
      RINGHOLD_URL: ${RINGHOLD_INNER_URL:-http://balancer:8000}
      CACHE_API_KEY: ${CACHE_API_KEY:-}
    volumes: ["${RINGHOLD_CONFIG:-./deploy/ringhold.yaml}:/etc/ringhold.yaml:ro"]
    healthcheck: {disable: true}

  # Scheduled backups, on a volume of their own. docs/operate/save-and-restore.md shows how to restore one.
  backup:
    <<: *ringhold
    profiles: [backup]
    command: [backup, /var/lib/ringhold, --every, "${BACKUP_EVERY:-1d}", --keep, "${BACKUP_KEEP:-7}"]
    environment:
      RINGHOLD_URL: ${RINGHOLD_INNER_URL:-http://balancer:8000}
      CACHE_API_KEY: ${CACHE_API_KEY:-}
    volumes: ["backup:/var/lib/ringhold"]
    healthcheck: {disable: true}

  prometheus:
    image: ${PROMETHEUS_IMAGE:-prom/prometheus:v2.53.0}
    profiles: [watch]
    restart: unless-stopped
    logging: *logging
    networks: [ringhold]
    ports: ["127.0.0.1:${PROMETHEUS_PORT:-9090}:9090"]
    command: [--config.file=/etc/prometheus/prometheus.yml, --storage.tsdb.path=/prometheus]
    volumes:
      - ./deploy/prometheus:/etc/prometheus:ro
      - ${PROMETHEUS_KEY_FILE:-./deploy/prometheus/api-key}:/etc/prometheus/api-key:ro
      - prometheus:/prometheus

  grafana:
    image: ${GRAFANA_IMAGE:-grafana/grafana:11.1.0}
    profiles: [watch]
    restart: unless-stopped
    logging: *logging
    networks: [ringhold, loopback]
    ports: ["127.0.0.1:${GRAFANA_PORT:-3000}:3000"]
    environment:
      GF_SECURITY_ADMIN_PASSWORD: ${GRAFANA_PASSWORD:-ringhold}
    volumes:
      - ./deploy/grafana/provisioning:/etc/grafana/provisioning:ro
      - ./deploy/grafana/dashboards:/var/lib/grafana/dashboards:ro
      - grafana:/var/lib/grafana

networks:
  ringhold: {}
  # The ports of its members are published on loopback, unless they name an address. Docker publishes them through the network whose name
  # sorts first.
  loopback:
    driver_opts:
      com.docker.network.bridge.host_binding_ipv4: 127.0.0.1

volumes:
  node-1: {}
  node-2: {}
  node-3: {}
  node-4: {}
  node-5: {}
  node-6: {}
  node-7: {}
  node-8: {}
  node-9: {}
  backup: {}
  prometheus: {}
  grafana: {}
