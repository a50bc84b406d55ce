# authentication.yml extends these services while RINGHOLD_REDIS_PORT is not set. They add nothing: only the API is published.
services:
  local:
    environment: {}
  public:
    environment: {}
