# Certificate files between the nodes and routers of docker-compose.cluster.yml, for those who need separate roles. Otherwise
# `deploy/cluster secure` is simpler. docs/operate/compose.md explains that.
#
#   ringhold certs init node-1 node-2 node-3 && sudo chown -R 10001 certs/*/      # containers run as this user
#   echo COMPOSE_FILE=docker-compose.cluster.yml:deploy/docker-compose.tls.yml >>.env
#   docker compose up -d                                                          # without -f, which would leave this file out
#   sudo ringhold certs renew                                                     # once a year; running containers load them
#
# Each container mounts its own folder, so that it sees renewed files; the authority's key stays outside. Before `deploy/cluster add-node`,
# run `ringhold certs node node-4`. Nodes added by `--scale node=N` have no certificate for their name and cannot join.
#
# `deploy/cluster secure` keeps these certificates, and adds their paths to `.env`. Nodes and routers that are started without this file
# then fail instead of running without TLS.

x-files: &files
  RINGHOLD_INTERNAL_CERT_FILE: /certs/tls.crt
  RINGHOLD_INTERNAL_KEY_FILE: /certs/tls.key
  RINGHOLD_INTERNAL_CA_FILE: /certs/ca.crt

x-router: &router
  environment: *files
  volumes: ["./certs/router:/certs:ro"]

services:
  node-1:
    environment: *files
    volumes: ["./certs/node-1:/certs:ro"]
  node-2:
    environment: *files
    volumes: ["./certs/node-2:/certs:ro"]
  node-3:
    environment: *files
    volumes: ["./certs/node-3:/certs:ro"]
  node-4:
    environment: *files
    volumes: ["./certs/node-4:/certs:ro"]
  node-5:
    environment: *files
    volumes: ["./certs/node-5:/certs:ro"]
  node-6:
    environment: *files
    volumes: ["./certs/node-6:/certs:ro"]
  node-7:
    environment: *files
    volumes: ["./certs/node-7:/certs:ro"]
  node-8:
    environment: *files
    volumes: ["./certs/node-8:/certs:ro"]
  node-9:
    environment: *files
    volumes: ["./certs/node-9:/certs:ro"]
  router-1: *router
  router-2: *router
