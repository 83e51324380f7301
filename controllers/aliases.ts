/** The older controller names that `--controllers` still accepts, and that kubeadm uses. */

/** Aliases that are not simply the name without `-controller`. */
const aliases: ReadonlyMap<string, string> = new Map([
  ['attachdetach', 'persistentvolume-attach-detach'],
  ['bootstrapsigner', 'bootstrap-signer'],
  ['csrapproving', 'certificatesigningrequest-approving'],
  ['csrcleaner', 'certificatesigningrequest-cleaner'],
  ['csrsigning', 'certificatesigningrequest-signing'],
  ['endpoint', 'endpoints'],
  ['endpointslicemirroring', 'endpointslice-mirroring'],
  ['garbagecollector', 'garbage-collector'],
  ['horizontalpodautoscaling', 'horizontal-pod-autoscaler'],
  ['legacy-service-account-token-cleaner', 'legacy-serviceaccount-token-cleaner'],
  ['nodeipam', 'node-ipam'],
  ['nodelifecycle', 'node-lifecycle'],
  ['podgc', 'pod-garbage-collector'],
  ['pv-protection', 'persistentvolume-protection'],
  ['pvc-protection', 'persistentvolumeclaim-protection'],
  ['root-ca-cert-publisher', 'root-ca-certificate-publisher'],
  ['route', 'node-route'],
  ['service', 'service-lb'],
  ['tokencleaner', 'token-cleaner'],
])

/** Resolves an alias and keeps a leading `-`. Any other entry is returned unchanged. */
export function resolveAlias(entry: string, known: ReadonlySet<string>): string {
  const name = entry.replace(/^-/, '')
  const canonical = `${aliases.get(name) ?? name}-controller`
  return known.has(canonical) ? entry.replace(name, canonical) : entry
}
