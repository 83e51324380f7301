# Redis with a Sentinel beside each replica. The first primary is redis-0.
apiVersion: v1
kind: Service
metadata: {name: redis}
spec: {clusterIP: None, publishNotReadyAddresses: true, selector: {app: redis}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: redis}
spec:
  serviceName: redis
  replicas: 3
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: redis}}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 64Mi}}}
  template:
    metadata: {labels: {app: redis}}
    spec:
      terminationGracePeriodSeconds: 1
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: redis}}}
      containers:
        - name: redis
          image: example.test/databases:1
          ports: [{containerPort: 6379}]
          volumeMounts: [{name: data, mountPath: /data}]
          readinessProbe: {tcpSocket: {port: 6379}, periodSeconds: 1}
          command: [sh, -c]
          args:
            - |
              primary=$(awk '$2 == "monitor" { print $4 }' /data/sentinel.conf 2>/dev/null)
              [ ${primary:=redis-0.redis} = $HOSTNAME.redis ] || follow="--replicaof $primary 6379"
              exec redis-server --dir /data --appendonly yes --appendfsync no --protected-mode no \
                --repl-diskless-sync-delay 0 --replica-announce-ip $HOSTNAME.redis $follow
        - name: sentinel
          image: example.test/databases:1
          volumeMounts: [{name: data, mountPath: /data}]
          readinessProbe:
            periodSeconds: 1
            timeoutSeconds: 5
            exec: {command: [sh, -c, "echo INFO sentinel | nc 127.0.0.1 26379 | grep -q slaves=2,sentinels=3"]}
          command: [sh, -c]
          args:
            - |
              for peer in 0 1 2; do until nslookup -type=a redis-$peer.redis.default.svc.cluster.local >/dev/null; do sleep .5; done; done
              [ -s /data/sentinel.conf ] || cat >/data/sentinel.conf <<END
              sentinel resolve-hostnames yes
              sentinel announce-hostnames yes
              sentinel announce-ip $HOSTNAME.redis
              sentinel monitor db redis-0.redis 6379 2
              sentinel known-replica db redis-1.redis 6379
              sentinel known-replica db redis-2.redis 6379
              sentinel down-after-milliseconds db 2000
              sentinel failover-timeout db 2000
              END
              exec redis-server /data/sentinel.conf --sentinel
