# GET /?name signs the book; every GET lists it. The web tier is ready once it reaches Redis by name.
apiVersion: v1
kind: ConfigMap
metadata: {name: guestbook}
data:
  index.cgi: |
    #!/bin/sh
    [ -z "$QUERY_STRING" ] || redis-cli -e -h redis sadd guests "$QUERY_STRING" >/dev/null
    if guests=$(redis-cli -e -h redis smembers guests); then
      printf 'Content-Type: text/plain\r\n\r\nguests: %s\n' "$guests"
    else
      printf 'Status: 503 Service Unavailable\r\n\r\n'
    fi
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: guestbook}
spec:
  selector: {matchLabels: {app: guestbook}}
  template:
    metadata: {labels: {app: guestbook}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: web
          image: skedia.local/redis:1
          command: [httpd, -f, -p, "8080", -h, /srv]
          readinessProbe: {httpGet: {port: 8080}, periodSeconds: 1, timeoutSeconds: 5}
          volumeMounts: [{name: code, mountPath: /srv/cgi-bin}]
      volumes: [{name: code, configMap: {name: guestbook, defaultMode: 0755}}]
---
apiVersion: v1
kind: Service
metadata: {name: guestbook}
spec:
  selector: {app: guestbook}
  ports: [{port: 80, targetPort: 8080}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: redis}
spec:
  strategy: {type: Recreate}
  selector: {matchLabels: {app: redis}}
  template:
    metadata: {labels: {app: redis}}
    spec:
      containers:
        - name: redis
          image: skedia.local/redis:1
          command: [redis-server, --dir, /data, --appendonly, "yes", --protected-mode, "no"]
          ports: [{name: redis, containerPort: 6379}]
          readinessProbe: {tcpSocket: {port: redis}, periodSeconds: 1, timeoutSeconds: 5}
          volumeMounts: [{name: data, mountPath: /data}]
      volumes: [{name: data, emptyDir: {}}]
---
apiVersion: v1
kind: Service
metadata: {name: redis}
spec:
  selector: {app: redis}
  ports: [{port: 6379, targetPort: redis}]
