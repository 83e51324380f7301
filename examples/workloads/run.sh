# Tests Kubernetes' own Deployment, ReplicaSet and StatefulSet controllers in place of Skedia's: sh run.sh [FLAGS]
controllers=deployment,replicaset,statefulset
skedia test-controller --scenario steps --disable-controllers $controllers "$@" -- \
  kube-controller-manager --kubeconfig '{kubeconfig}' --controllers $controllers --secure-port 0 \
  --leader-elect-resource-name under-test
