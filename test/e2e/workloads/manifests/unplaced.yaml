apiVersion: v1
kind: Pod
metadata: {name: huge}
spec:
  schedulerName: pack
  containers: [{name: web, image: "skedia.local/web:1", resources: {requests: {cpu: "10000"}}}]
---
apiVersion: v1
kind: Pod
metadata: {name: gated}
spec:
  schedulerName: pack
  schedulingGates: [{name: example.com/later}]
  containers: [{name: web, image: "skedia.local/web:1"}]
