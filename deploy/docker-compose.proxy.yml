# Gives the routers the proxy of `.env` or of your shell, through which they fetch CACHE_JWT_JWKS. Nothing else in Ringhold uses a proxy.
#
#   echo COMPOSE_FILE=docker-compose.cluster.yml:deploy/docker-compose.proxy.yml >>.env
#
# This is not the default, because a container cannot reach a shell's proxy on localhost.

# A variable without a value is passed on only if it is set. An empty one would hide its lower-case form.
x-proxied: &proxied
  environment: [HTTPS_PROXY, https_proxy, ALL_PROXY, all_proxy, NO_PROXY, no_proxy]

services:
  router-1: *proxied
  router-2: *proxied
