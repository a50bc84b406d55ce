# ../authentication.yml extends these services while RINGHOLD_REDIS_PORT is set. They publish the balancer's Redis port.
services:
  local:
    # Turns on the TCP frontend in deploy/haproxy/haproxy.cfg.
    environment: &redis
      RINGHOLD_REDIS_PORT: ${RINGHOLD_REDIS_PORT}
    ports: ["${RINGHOLD_REDIS_BIND:-127.0.0.1}:${RINGHOLD_REDIS_PORT}:6379"]
  public:
    environment: *redis
    ports: ["${RINGHOLD_REDIS_BIND:-0.0.0.0}:${RINGHOLD_REDIS_PORT}:6379"]
