/**
 * Writes the files that are derived from `cluster.json`: kubeconfigs, the cloud provider's configuration and
 * the list of revoked groups.
 */
import type { Files } from '../../lib/platform/files.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import { type ClusterFile, clusterPaths, isWorker, processesOfKind } from './cluster-file.ts'
import { kubeconfigText } from './kubeconfig-file.ts'

/** The URL of the API load balancer. */
export function endpointOf(cluster: ClusterFile): string {
  return `https://127.0.0.1:${cluster.basePort}`
}

/** The cluster's name in a kubeconfig. */
export function contextNameOf({ name }: ClusterFile): string {
  return name === 'skedia' ? name : `skedia-${name}`
}

/** Writes missing and changed files. The certificates must exist. */
export function writeConfiguration(
  files: Files,
  options: { readonly dir: string; readonly cluster: ClusterFile },
): void {
  const { dir, cluster } = options
  const paths = clusterPaths(dir)
  const server = endpointOf(cluster)
  const identities = [
    ...(isWorker(cluster) ? [] : ['controller-manager', 'scheduler']),
    ...processesOfKind(cluster, 'proxy').map((spec) => spec.name),
    ...processesOfKind(cluster, 'kubelet')
      .map((spec) => spec.node)
      .filter(isDefined),
    ...(cluster.shape.fakeNodes > 0 ? ['fake'] : []),
  ]
  for (const name of identities) {
    const credentials = {
      type: 'files' as const,
      ca: `${paths.pki}/ca.crt`,
      certificate: `${paths.pki}/${name}.crt`,
      key: `${paths.pki}/${name}.key`,
    }
    writeIfChanged(
      files,
      `${paths.pki}/${name}.kubeconfig`,
      kubeconfigText({ name, server, credentials }, 'json'),
    )
  }
  // The nodes' directories must exist, because `skedia up` takes their absence for a disk that is not
  // mounted.
  for (const { node } of cluster.network?.nodes ?? [])
    files.makeDirectory(`${paths.nodes}/${node}`, { mode: 0o711 })
  for (const { node } of processesOfKind(cluster, 'kubelet'))
    if (node !== undefined) files.makeDirectory(`${paths.manifests}/${node}`, { mode: 0o700 })
  if (!isWorker(cluster)) writeIfChanged(files, paths.kubeconfig, adminKubeconfig(files, dir, cluster))
  if (cluster.registry)
    writeIfChanged(
      files,
      paths.revokedGroups,
      (cluster.registry.revokedGroups ?? []).map((group) => `${group}\n`).join(''),
    )
  writeIfChanged(files, paths.cloudConfig, `${JSON.stringify(cloudConfigOf(cluster))}\n`)
}

/** Configures the local cloud provider. With simulated pods, load balancers get RFC 5737 addresses. */
function cloudConfigOf({ machine, id, network, runtime }: ClusterFile) {
  if (network === undefined) return { balancerRange: '192.0.2.0/24' }
  // Only root can add routes to the host. Pods still reach a load balancer's address.
  if (runtime.rootless) return { balancerRange: network.balancerCidr }
  const routed = { balancerRange: network.balancerCidr, bridge: network.bridge, hasFront: true }
  // The provider deletes Nodes whose namespace it cannot find, so it must not look for those of other
  // machines.
  return machine ? routed : { ...routed, namespacePrefix: `sk-${id}-` }
}

function adminKubeconfig(files: Files, dir: string, cluster: ClusterFile): string {
  const { pki } = clusterPaths(dir)
  return kubeconfigText({
    name: contextNameOf(cluster),
    server: endpointOf(cluster),
    credentials: {
      type: 'embedded',
      ca: files.readText(`${pki}/ca.crt`),
      certificate: files.readText(`${pki}/admin.crt`),
      key: files.readText(`${pki}/admin.key`),
    },
  })
}

function writeIfChanged(files: Files, path: string, text: string): void {
  if (files.exists(path) && files.readText(path) === text) return
  files.write(path, text, { mode: 0o600 })
}
