apiVersion: apps/v1
kind: Deployment
metadata: { name: web }
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: db }
