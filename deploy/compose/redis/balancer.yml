# docker-compose.cluster.yml extends this service while RINGHOLD_REDIS_PORT is set. It publishes the balancer's Redis port.
services:
  balancer:
    # Turns on the TCP frontend in deploy/haproxy/haproxy.cfg.
    environment:
      RINGHOLD_REDIS_PORT: ${RINGHOLD_REDIS_PORT}
    ports: ["${RINGHOLD_REDIS_BIND:-0.0.0.0}:${RINGHOLD_REDIS_PORT}:6379"]
