# Each request costs CPU time. The limit keeps three busy replicas below a sixth of a core.
apiVersion: v1
kind: ConfigMap
metadata: {name: worker}
data:
  index.cgi: |
    #!/bin/sh
    printf 'Content-Type: text/plain\r\n\r\n'
    awk 'BEGIN { for (i = 0; i < 200000; i++) sum += i; print sum }'
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: worker}
spec:
  selector: {matchLabels: {app: worker}}
  template:
    metadata: {labels: {app: worker}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: worker
          image: skedia.local/web:1
          command: [httpd, -f, -p, "8080", -h, /srv]
          resources: {requests: {cpu: 10m}, limits: {cpu: 50m}}
          volumeMounts: [{name: code, mountPath: /srv/cgi-bin}]
      volumes: [{name: code, configMap: {name: worker, defaultMode: 0755}}]
---
apiVersion: v1
kind: Service
metadata: {name: worker}
spec:
  selector: {app: worker}
  ports: [{port: 80, targetPort: 8080}]
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: worker}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: worker}
  maxReplicas: 3
  metrics: [{type: Resource, resource: {name: cpu, target: {type: Utilization, averageUtilization: 50}}}]
  behavior: {scaleDown: {stabilizationWindowSeconds: 15}}
