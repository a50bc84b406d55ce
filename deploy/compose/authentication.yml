# Chooses where the balancer publishes its ports. Compose has no conditions, so docker-compose.cluster.yml extends the service that is
# named after the value of CACHE_AUTH_ENABLED. The path then makes the second choice: it resolves to redis/balancer.yml, which adds the
# Redis port, if RINGHOLD_REDIS_PORT is set, and to balancer.yml if it is not.
services:
  CACHE_AUTH_ENABLED-false: &off
    extends:
      file: redis/${RINGHOLD_REDIS_PORT:-.}/../balancer.yml
      service: local
    ports: ["${RINGHOLD_PORT:-127.0.0.1:8000}:8000"]
    # This keeps a RINGHOLD_PORT without an address on loopback too.
    networks: [loopback]
  CACHE_AUTH_ENABLED-False: *off
  CACHE_AUTH_ENABLED-FALSE: *off
  CACHE_AUTH_ENABLED-no: *off
  CACHE_AUTH_ENABLED-No: *off
  CACHE_AUTH_ENABLED-NO: *off
  CACHE_AUTH_ENABLED-off: *off
  CACHE_AUTH_ENABLED-Off: *off
  CACHE_AUTH_ENABLED-OFF: *off
  CACHE_AUTH_ENABLED-0: *off

  CACHE_AUTH_ENABLED-true: &on
    extends:
      file: redis/${RINGHOLD_REDIS_PORT:-.}/../balancer.yml
      service: public
    ports: ["${RINGHOLD_PORT:-8000}:8000"]
  CACHE_AUTH_ENABLED-True: *on
  CACHE_AUTH_ENABLED-TRUE: *on
  CACHE_AUTH_ENABLED-yes: *on
  CACHE_AUTH_ENABLED-Yes: *on
  CACHE_AUTH_ENABLED-YES: *on
  CACHE_AUTH_ENABLED-on: *on
  CACHE_AUTH_ENABLED-On: *on
  CACHE_AUTH_ENABLED-ON: *on
  CACHE_AUTH_ENABLED-1: *on
