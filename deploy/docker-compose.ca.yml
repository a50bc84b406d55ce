# Makes the nodes and routers trust the CAs in SSL_CERT_FILE instead of those of the image. That file is on the host, and must be readable
# by everyone.
#
#   printf '%s\n' SSL_CERT_FILE=./company-ca.pem COMPOSE_FILE=docker-compose.cluster.yml:deploy/docker-compose.ca.yml >>.env
#
# This is not the default, because many shells set the variable for other programs.

x-trusting: &trusting
  environment:
    SSL_CERT_FILE: /etc/ringhold-ca.pem
  volumes: ["${SSL_CERT_FILE:?set it to a PEM file on the host}:/etc/ringhold-ca.pem:ro"]

services:
  node-1: *trusting
  node-2: *trusting
  node-3: *trusting
  node-4: *trusting
  node-5: *trusting
  node-6: *trusting
  node-7: *trusting
  node-8: *trusting
  node-9: *trusting
  node: *trusting
  router-1: *trusting
  router-2: *trusting
