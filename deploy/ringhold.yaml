# yaml-language-server: $schema=ringhold.schema.json
#
# An example of the configuration document; see docs/operate/configuration.md. `ringhold config export` writes that of a running cluster.
version: 1
cluster:
  replication_factor: 2
namespaces:
  default:
    max_memory: 256MiB    # per node, including replicas
    max_items: 0          # no limit
  shop:
    default_ttl: 10m
    quota:
      max_memory: 64MiB   # in the whole cluster
