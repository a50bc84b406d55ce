# Generated from deploy/helm/ringhold by .ci/manifests. To serve Redis clients on port 6379, too:
#   sed 's/^#redis //' ringhold.yaml | kubectl apply -f -
---
# Source: ringhold/templates/networkpolicy.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: ringhold-node
  labels:
    app.kubernetes.io/name: ringhold
    app.kubernetes.io/instance: ringhold
    app.kubernetes.io/version: "0.7.0"
    app.kubernetes.io/managed-by: Helm
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: ringhold
      app.kubernetes.io/instance: ringhold
      app.kubernetes.io/component: node
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: ringhold
              app.kubernetes.io/instance: ringhold
      # `ringhold doctor` asks the nodes on 7480.
      ports: [{port: 7400}, {port: 7480}]
    - from:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: monitoring
      ports: [{port: 7480}]
---
# Source: ringhold/templates/networkpolicy.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: ringhold-router
  labels:
    app.kubernetes.io/name: ringhold
    app.kubernetes.io/instance: ringhold
    app.kubernetes.io/version: "0.7.0"
    app.kubernetes.io/managed-by: Helm
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: ringhold
      app.kubernetes.io/instance: ringhold
      app.kubernetes.io/component: router
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector: {}
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: monitoring
      ports: [{port: 8000}]
#redis     - ports: [{port: 6379}]
#redis       from: [{podSelector: {}}]
---
# Source: ringhold/templates/disruption.yaml
# One node at a time: the next may go when the one before is ready, which it is only with all of its copies.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: ringhold-node
  labels:
    app.kubernetes.io/name: ringhold
    app.kubernetes.io/instance: ringhold
    app.kubernetes.io/version: "0.7.0"
    app.kubernetes.io/managed-by: Helm
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: ringhold
      app.kubernetes.io/instance: ringhold
      app.kubernetes.io/component: node
---
# Source: ringhold/templates/disruption.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: ringhold-router
  labels:
    app.kubernetes.io/name: ringhold
    app.kubernetes.io/instance: ringhold
    app.kubernetes.io/version: "0.7.0"
    app.kubernetes.io/managed-by: Helm
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: ringhold
      app.kubernetes.io/instance: ringhold
      app.kubernetes.io/component: router
---
# Source: ringhold/templates/configmap.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: ringhold
  labels:
    app.kubernetes.io/name: ringhold
    app.kubernetes.io/instance: ringhold
    app.kubernetes.io/version: "0.7.0"
    app.kubernetes.io/managed-by: Helm
data:
  RINGHOLD_INITIAL_MAX_ITEMS: "0"
  RINGHOLD_INITIAL_MAX_MEMORY: "700000000"
  RINGHOLD_LOG_FORMAT: "json"
  RUST_LOG: "info"
---
# Source: ringhold/templates/nodes.yaml
apiVersion: v1
kind: Service
metadata:
  name: ringhold-node
  labels:
    app.kubernetes.io/name: ringhold
    app.kubernetes.io/instance: ringhold
    app.kubernetes.io/version: "0.7.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/component: node
spec:
  clusterIP: None
  # The founders have to find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: ringhold
    app.kubernetes.io/instance: ringhold
    app.kubernetes.io/component: node
  ports:
    - {name: internal, port: 7400, targetPort: internal}
    - {name: health, port: 7480, targetPort: health}
---
# Source: ringhold/templates/routers.yaml
apiVersion: v1
kind: Service
metadata:
  name: ringhold
  labels:
    app.kubernetes.io/name: ringhold
    app.kubernetes.io/instance: ringhold
    app.kubernetes.io/version: "0.7.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/component: router
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: ringhold
    app.kubernetes.io/instance: ringhold
    app.kubernetes.io/component: router
  ports:
    - {name: http, port: 8000, targetPort: http}
#redis     - {name: redis, port: 6379, targetPort: redis}
---
# Source: ringhold/templates/routers.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: ringhold-router
  labels:
    app.kubernetes.io/name: ringhold
    app.kubernetes.io/instance: ringhold
    app.kubernetes.io/version: "0.7.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/component: router
spec:
  replicas: 2
  strategy:
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  selector:
    matchLabels:
      app.kubernetes.io/name: ringhold
      app.kubernetes.io/instance: ringhold
      app.kubernetes.io/component: router
  template:
    metadata:
      labels:
        app.kubernetes.io/name: ringhold
        app.kubernetes.io/instance: ringhold
        app.kubernetes.io/version: "0.7.0"
        app.kubernetes.io/managed-by: Helm
        app.kubernetes.io/component: router
      annotations:
        checksum/settings: 8d2010ff705100d1a56defef4440c2e609506093074154a49234afc6216852dd
    spec:
      # The delay, and then the requests under way.
      terminationGracePeriodSeconds: 20
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: ringhold
                    app.kubernetes.io/instance: ringhold
                    app.kubernetes.io/component: router
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: ringhold
              app.kubernetes.io/instance: ringhold
              app.kubernetes.io/component: router
      containers:
        - name: router
          image: ringhold:0.7.0
          imagePullPolicy: IfNotPresent
          args: [router]
          envFrom:
            - configMapRef: {name: ringhold}
          env:
            - name: RINGHOLD_NODES
              value: ringhold-node-0.ringhold-node.default.svc.cluster.local:7400,ringhold-node-1.ringhold-node.default.svc.cluster.local:7400,ringhold-node-2.ringhold-node.default.svc.cluster.local:7400
            - name: RINGHOLD_SHUTDOWN_DELAY_MS
              value: "5000"
            - {name: RINGHOLD_PROBE_PORT, value: "8001"}
#redis             - {name: RINGHOLD_REDIS_PORT, value: "6379"}
          ports:
            - {name: http, containerPort: 8000}
            - {name: probes, containerPort: 8001}
#redis             - {name: redis, containerPort: 6379}
          startupProbe:
            httpGet: {path: /livez, port: probes}
            periodSeconds: 1
            failureThreshold: 60
          livenessProbe:
            httpGet: {path: /livez, port: probes}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: probes}
            periodSeconds: 2
            timeoutSeconds: 2
            # All routers say no while the cluster elects a leader, and reads go on meanwhile. A pod that is to stop leaves the service anyway.
            failureThreshold: 5
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          resources:
            limits:
              memory: 256Mi
            requests:
              cpu: 250m
              memory: 128Mi
---
# Source: ringhold/templates/nodes.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: ringhold-node
  labels:
    app.kubernetes.io/name: ringhold
    app.kubernetes.io/instance: ringhold
    app.kubernetes.io/version: "0.7.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/component: node
  annotations:
    checksum/pod: f30b0f624de6acd36f9cc45675a90305c2dee3b756daf69e33f1b45db7213ddb
    ringhold/chart: ringhold
spec:
  serviceName: ringhold-node
  replicas: 3
  # The founders need each other to become ready.
  podManagementPolicy: Parallel
  updateStrategy: {type: RollingUpdate}
  # A pod that is gone may come back, so its place in the cluster and its volume stay. Only `cluster remove` and the scale-in hook remove a node.
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
  selector:
    matchLabels:
      app.kubernetes.io/name: ringhold
      app.kubernetes.io/instance: ringhold
      app.kubernetes.io/component: node
  template:
    metadata:
      labels:
        app.kubernetes.io/name: ringhold
        app.kubernetes.io/instance: ringhold
        app.kubernetes.io/version: "0.7.0"
        app.kubernetes.io/managed-by: Helm
        app.kubernetes.io/component: node
      annotations:
        checksum/settings: 8d2010ff705100d1a56defef4440c2e609506093074154a49234afc6216852dd
    spec:
      terminationGracePeriodSeconds: 90 # stop timeout
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: ringhold
                    app.kubernetes.io/instance: ringhold
                    app.kubernetes.io/component: node
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: ringhold
              app.kubernetes.io/instance: ringhold
              app.kubernetes.io/component: node
      containers:
        - name: node
          image: ringhold:0.7.0
          imagePullPolicy: IfNotPresent
          args: [node]
          envFrom:
            - configMapRef: {name: ringhold}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: RINGHOLD_ADVERTISE
              value: $(POD_NAME).ringhold-node.default.svc.cluster.local:7400
            # The first three form the cluster; those that are not on the list join through them.
            - name: RINGHOLD_SEEDS
              value: ringhold-node-0.ringhold-node.default.svc.cluster.local:7400,ringhold-node-1.ringhold-node.default.svc.cluster.local:7400,ringhold-node-2.ringhold-node.default.svc.cluster.local:7400
            - name: RINGHOLD_JOIN
              value: ringhold-node-0.ringhold-node.default.svc.cluster.local:7400,ringhold-node-1.ringhold-node.default.svc.cluster.local:7400,ringhold-node-2.ringhold-node.default.svc.cluster.local:7400
            # After a scale-in, a pod finds the files of a removed node on its volume.
            - {name: RINGHOLD_REJOIN, value: "true"}
            - {name: RINGHOLD_STOP_TIMEOUT, value: "90"} # stop timeout
            # A rollout can stop this pod while another one is not ready.
            - {name: RINGHOLD_WAIT_FOR_PEERS, value: "true"}
            - name: RINGHOLD_MACHINE
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
          ports:
            - {name: internal, containerPort: 7400}
            - {name: health, containerPort: 7480}
          startupProbe:
            httpGet: {path: /livez, port: health, scheme: HTTP}
            periodSeconds: 2
            failureThreshold: 60
          livenessProbe:
            httpGet: {path: /livez, port: health, scheme: HTTP}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # Not before it holds all copies that it is to hold, so that an update does not go on too early.
          readinessProbe:
            httpGet: {path: /readyz, port: health, scheme: HTTP}
            periodSeconds: 2
            timeoutSeconds: 2
          # No preStop hook: at SIGTERM a node first hands over what it holds, and serves until that is done.
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 500m
              memory: 1Gi
          volumeMounts:
            - {name: data, mountPath: /var/lib/ringhold}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        labels:
          app.kubernetes.io/name: ringhold
          app.kubernetes.io/instance: ringhold
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 1Gi
