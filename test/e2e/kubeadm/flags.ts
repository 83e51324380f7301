/**
 * The flags that kubeadm 1.33 gives the control plane, with test ports and loopback addresses. Two CAs and
 * one key pair in `pki` stand in for all of kubeadm's.
 */
export const kubeadmPorts = { client: 28_501, peer: 28_502, storeMetrics: 28_503, api: 28_504 }

export function kubeadmFlags(pki: string) {
  const ca = `${pki}/ca.crt`
  const cert = `${pki}/tls.crt`
  const key = `${pki}/tls.key`
  const conf = `${pki}/admin.conf`
  const client = `https://127.0.0.1:${kubeadmPorts.client}`
  const peer = `https://127.0.0.1:${kubeadmPorts.peer}`
  const scheduler = `--authentication-kubeconfig=${conf} --authorization-kubeconfig=${conf}
    --bind-address=127.0.0.1 --kubeconfig=${conf} --leader-elect=true`
  return {
    store: `--advertise-client-urls=${client} --cert-file=${cert} --client-cert-auth=true --data-dir=${pki}/data
      --experimental-initial-corrupt-check=true --experimental-watch-progress-notify-interval=5s
      --initial-advertise-peer-urls=${peer} --initial-cluster=cp=${peer} --key-file=${key}
      --listen-client-urls=${client} --listen-metrics-urls=http://127.0.0.1:${kubeadmPorts.storeMetrics}
      --listen-peer-urls=${peer} --name=cp --peer-cert-file=${cert} --peer-client-cert-auth=true
      --peer-key-file=${key} --peer-trusted-ca-file=${ca} --snapshot-count=10000 --trusted-ca-file=${ca}`,
    apiserver: `--advertise-address=127.0.0.1 --allow-privileged=true --authorization-mode=Node,RBAC
      --client-ca-file=${ca} --enable-admission-plugins=NodeRestriction --enable-bootstrap-token-auth=true
      --etcd-cafile=${ca} --etcd-certfile=${cert} --etcd-keyfile=${key} --etcd-servers=${client}
      --kubelet-client-certificate=${cert} --kubelet-client-key=${key}
      --kubelet-preferred-address-types=InternalIP,ExternalIP,Hostname --proxy-client-cert-file=${cert}
      --proxy-client-key-file=${key} --requestheader-allowed-names=front-proxy-client
      --requestheader-client-ca-file=${pki}/front-proxy-ca.crt --requestheader-extra-headers-prefix=X-Remote-Extra-
      --requestheader-group-headers=X-Remote-Group --requestheader-username-headers=X-Remote-User
      --secure-port=${kubeadmPorts.api} --service-account-issuer=https://kubernetes.default.svc.cluster.local
      --service-account-key-file=${pki}/sa.pub --service-account-signing-key-file=${pki}/sa.key
      --service-cluster-ip-range=10.96.0.0/12 --tls-cert-file=${cert} --tls-private-key-file=${key}`,
    'controller-manager': `${scheduler} --allocate-node-cidrs=true --client-ca-file=${ca}
      --cluster-cidr=10.244.0.0/16 --cluster-name=kubernetes --cluster-signing-cert-file=${ca}
      --cluster-signing-key-file=${pki}/ca.key --controllers=*,bootstrapsigner,tokencleaner
      --requestheader-client-ca-file=${pki}/front-proxy-ca.crt --root-ca-file=${ca} --service-account-private-key-file=${pki}/sa.key
      --service-cluster-ip-range=10.96.0.0/12 --use-service-account-credentials=true`,
    scheduler,
    proxy: '--config=test/e2e/kubeadm/kube-proxy.yaml --hostname-override=worker',
  }
}
