# docker-compose.cluster.yml extends this service while RINGHOLD_REDIS_PORT is not set. It adds nothing: only the API is published.
services:
  balancer:
    environment: {}
