apiVersion: v1
kind: Pod
metadata: {name: visitor}
spec:
  terminationGracePeriodSeconds: 1
  containers: [{name: shell, image: "skedia.local/redis:1", command: [sleep, "86400"]}]
