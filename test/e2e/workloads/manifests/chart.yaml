# Written for this test in the manner of Bitnami's charts after Helm has rendered them: null maps, empty lists, a user
# without a name, a read-only root with one emptyDir mounted by subPath, scripts from a ConfigMap.
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: cache
  namespace: "default"
  labels: {app.kubernetes.io/instance: cache, app.kubernetes.io/managed-by: Helm}
spec:
  podSelector: {matchLabels: {app.kubernetes.io/instance: cache, app.kubernetes.io/name: redis}}
  policyTypes: [Ingress, Egress]
  egress: [{}]
  ingress: [{ports: [{port: 6379}]}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: cache-master
  namespace: "default"
  labels: {app.kubernetes.io/instance: cache, app.kubernetes.io/managed-by: Helm}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app.kubernetes.io/instance: cache, app.kubernetes.io/name: redis}}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: cache-master
  namespace: "default"
  labels: {app.kubernetes.io/instance: cache, app.kubernetes.io/managed-by: Helm}
automountServiceAccountToken: false
---
apiVersion: v1
kind: Secret
metadata:
  name: cache
  namespace: "default"
  labels: {app.kubernetes.io/instance: cache, app.kubernetes.io/managed-by: Helm}
type: Opaque
data: {password: "c2VzYW1l"}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: cache-scripts
  namespace: "default"
  labels: {app.kubernetes.io/instance: cache, app.kubernetes.io/managed-by: Helm}
data:
  redis.conf: |-
    dir /data
    appendonly yes
  start.sh: |
    #!/bin/sh
    cp /opt/redis/mounted/redis.conf /opt/redis/etc/
    exec redis-server /opt/redis/etc/redis.conf --requirepass "$(cat "$PASSWORD_FILE")"
  ping.sh: |
    #!/bin/sh
    [ "$(REDISCLI_AUTH=$(cat "$PASSWORD_FILE") redis-cli -h localhost ping)" = PONG ]
---
apiVersion: v1
kind: Service
metadata:
  name: cache-headless
  namespace: "default"
  labels: {app.kubernetes.io/instance: cache, app.kubernetes.io/managed-by: Helm}
  annotations:
spec:
  type: ClusterIP
  clusterIP: None
  sessionAffinity: None
  ports: [{name: tcp-redis, port: 6379, targetPort: redis, nodePort: null}]
  selector: {app.kubernetes.io/instance: cache, app.kubernetes.io/name: redis}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: cache-master
  namespace: "default"
  labels: {app.kubernetes.io/instance: cache, app.kubernetes.io/managed-by: Helm}
spec:
  replicas: 1
  serviceName: cache-headless
  selector: {matchLabels: {app.kubernetes.io/instance: cache, app.kubernetes.io/name: redis}}
  updateStrategy: {type: RollingUpdate}
  template:
    metadata:
      labels: {app.kubernetes.io/instance: cache, app.kubernetes.io/name: redis}
      annotations:
    spec:
      serviceAccountName: cache-master
      securityContext: {fsGroup: 1001, fsGroupChangePolicy: Always, supplementalGroups: [], sysctls: []}
      affinity:
        podAffinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 1
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector: {matchLabels: {app.kubernetes.io/instance: cache, app.kubernetes.io/name: redis}}
        nodeAffinity:
      initContainers:
      containers:
        - name: redis
          image: skedia.local/redis:1
          imagePullPolicy: "IfNotPresent"
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            readOnlyRootFilesystem: true
            runAsGroup: 1001
            runAsNonRoot: true
            runAsUser: 1001
            seLinuxOptions: {}
            seccompProfile: {type: RuntimeDefault}
          command: [/opt/scripts/start.sh]
          env: [{name: PASSWORD_FILE, value: /opt/redis/secrets/password}]
          ports: [{name: redis, containerPort: 6379}]
          readinessProbe: {exec: {command: [/opt/scripts/ping.sh]}, periodSeconds: 5, timeoutSeconds: 10}
          resources:
            limits: {cpu: 150m, ephemeral-storage: 2Gi, memory: 192Mi}
            requests: {cpu: 100m, ephemeral-storage: 50Mi, memory: 128Mi}
          volumeMounts:
            - {name: scripts, mountPath: /opt/scripts}
            - {name: scripts, mountPath: /opt/redis/mounted/redis.conf, subPath: redis.conf}
            - {name: password, mountPath: /opt/redis/secrets/}
            - {name: data, mountPath: /data}
            - {name: empty-dir, mountPath: /opt/redis/etc/, subPath: app-conf-dir}
            - {name: empty-dir, mountPath: /tmp, subPath: tmp-dir}
      volumes:
        - {name: scripts, configMap: {name: cache-scripts, defaultMode: 0755}}
        - {name: password, secret: {secretName: cache, defaultMode: 0440}}
        - {name: empty-dir, emptyDir: {}}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: ["ReadWriteOnce"]
        resources: {requests: {storage: "8Gi"}}
