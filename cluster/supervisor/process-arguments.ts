/**
 * Builds each process's command line. Pure. The flags are those of the upstream components, so the same
 * commands work without a supervisor.
 */
import { machineLabel } from '../../lib/api/storage/csi-calls.ts'
import { formatAddress } from '../../lib/platform/network.ts'
import {
  type ClusterFile,
  type ClusterPaths,
  type EtcdEngine,
  type NodeNetworkSpec,
  processNumberOf,
  portOf,
  processesOfKind,
  type ProcessSpec,
} from '../definition/cluster-file.ts'
import { apiserverAliasesOf, sourcePortsOf } from '../definition/cluster-plan.ts'
import { etcdFlags } from '../state/store/etcd-engine.ts'
import { mirrorNodeOf } from './host-processes.ts'
import { subnetOf, podCidrOf } from '../definition/address-ranges.ts'
import { argumentsOf, listeningFlagOf } from '../definition/extra-args.ts'
import { nodeNameOfId } from '../definition/node-identity.ts'
import { componentV8Flags } from '../definition/memory-settings.ts'
import { hostAddressOf } from '../network/network-plan.ts'
import { cgroupOf } from '../network/node-cleanup.ts'
import { nodeSettingsFlags } from '../../kubelet/startup/node-settings.ts'
import { nodeTunnelOf } from '../network/rootless/node-tunnel.ts'
import { memberAddressOf, membershipFlags, memberAddressesOf } from '../state/store/store-members.ts'
import type { CommandLine } from '../host/supervised-process.ts'

export interface ArgumentsInput {
  readonly cluster: ClusterFile
  readonly paths: ClusterPaths
  readonly nodePath: string
  readonly entry: string
}

/** Kubernetes' default. */
const podsPerNode = 110
/** Each node has a loopback of its own. */
const policyFlag = '--network-policy-address=127.0.0.1:10271'

export function commandLineOf(input: ArgumentsInput, spec: ProcessSpec): CommandLine {
  const { nodes, fakeNodes } = input.cluster.shape
  const args = [
    ...componentV8Flags(spec.kind, nodes + fakeNodes),
    ...(usesPublicCas(input.cluster, spec) ? [] : ['--use-openssl-ca']),
    input.entry,
    spec.kind,
    ...flagsOf(input, spec),
    ...(spec.kind === 'store' || spec.kind === 'front' ? [] : versionFlags(input.cluster)),
    ...delegationFlags(input, spec),
    ...localMasterFlags(input.cluster, spec),
    ...(spec.name === 'fake' ? [] : argumentsOf(input.cluster.extraArgs?.[spec.kind])),
  ]
  const netns = input.cluster.network?.nodes.find((node) => node.node === spec.node)
  const tunnel = nodeTunnelOf({ cluster: input.cluster, dir: input.paths.dir })
  if (tunnel && (spec.kind === 'apiserver' || spec.kind === 'front'))
    args.push(`--tunnel-socket=${tunnel.socketPath}`, `--tunnel-cidrs=${tunnel.cidrs.join(',')}`)
  if (netns === undefined) return { command: input.nodePath, args }
  // `ip netns exec` would also create a mount namespace, and pod mounts would vanish with the kubelet.
  const inNode = [`--net=/run/netns/${netns.namespace}`, input.nodePath, ...args]
  return input.cluster.runtime.rootless
    ? { command: 'sh', args: [input.paths.enterScript, 'nsenter', ...inNode] }
    : { command: 'nsenter', args: inNode }
}

/**
 * As on a joined machine, a client uses the apiserver on its own machine, so that machines fail
 * independently.
 */
function localMasterFlags(cluster: ClusterFile, spec: ProcessSpec): readonly string[] {
  // The kubelet of the fake nodes has no `node`, and is on no machine.
  const isClient = spec.node !== undefined || spec.kind === 'controller-manager' || spec.kind === 'scheduler'
  const server =
    cluster.shape.hasMachines && isClient && serversOf(cluster, spec)[`a${processNumberOf(spec.name)}`]
  return server ? [`--local-master=https://${server}`] : []
}

/**
 * If `extraArgs` opens a secure port, these flags let the process ask the apiserver who may read its metrics,
 * as under kubeadm.
 */
function delegationFlags({ cluster, paths }: ArgumentsInput, { kind }: ProcessSpec): readonly string[] {
  if ((kind !== 'scheduler' && kind !== 'controller-manager') || !listeningFlagOf(cluster.extraArgs?.[kind]))
    return []
  return ['authentication', 'authorization'].map(
    (use) => `--${use}-kubeconfig=${paths.pki}/${kind}.kubeconfig`,
  )
}

/**
 * The variables that override the supervisor's environment for one process. Parsing the public CAs takes a
 * sixth of a small process's start time, so it is skipped where they are not needed.
 */
export function environmentOf(cluster: ClusterFile, spec: ProcessSpec): Readonly<Record<string, string>> {
  return usesPublicCas(cluster, spec) ? {} : { SSL_CERT_FILE: '/dev/null', NODE_EXTRA_CA_CERTS: '' }
}

/** Whether a process needs the public CAs, to reach webhooks, image registries or scheduler extenders. */
function usesPublicCas({ runtime, schedulerConfig }: ClusterFile, { kind }: ProcessSpec): boolean {
  if (kind === 'kubelet') return runtime.kind === 'runc'
  return kind === 'apiserver' || (kind === 'scheduler' && schedulerConfig !== undefined)
}

function flagsOf(input: ArgumentsInput, spec: ProcessSpec): readonly string[] {
  // Pods on the node's network expect a proxy at kube-proxy's addresses.
  const isNodeProxy = spec.kind === 'proxy' && namespaceOf(input.cluster, spec) !== undefined
  const health = [
    ...(isNodeProxy ? ['--metrics-bind-address=127.0.0.1:10249'] : []),
    `--healthz-bind-address=${formatAddress({ host: isNodeProxy ? '0.0.0.0' : spec.host, port: portOf(spec, 'health') })}`,
    `--profiling-token-file=${input.paths.run}/fault-token`,
    `--fault-token-file=${input.paths.run}/fault-token`,
    // Pods can reach this address, so only the supervisor's address may read metrics.
    ...(namespaceOf(input.cluster, spec)
      ? [`--metrics-clients=${input.cluster.network?.bridgeAddress}`]
      : []),
  ]
  switch (spec.kind) {
    case 'store':
      return [...storeFlags(input, spec), ...health]
    case 'apiserver':
      return [...apiserverFlags(input, spec), ...health]
    case 'controller-manager':
      return [...controllerManagerFlags(input, spec), ...health]
    case 'scheduler':
      return [
        ...clientFlags(input, 'scheduler', apiserverUrls(input.cluster, '127.0.0.1')),
        // There are several replicas, so the flag turns on leader election whatever the file says.
        ...(input.cluster.schedulerConfig
          ? [`--config=${input.cluster.schedulerConfig}`, '--leader-elect=true']
          : []),
        `--identity=${spec.name}`,
        ...health,
      ]
    case 'kubelet':
      return [...kubeletFlags(input, spec), ...health]
    case 'proxy':
      return [...proxyFlags(input, spec), ...health]
    case 'front':
      return [...frontFlags(input), ...health]
  }
}

function versionFlags({
  kubernetesVersion,
  isVersionNamed,
  featureGates = {},
}: ClusterFile): readonly string[] {
  return [
    `--emulated-version=${kubernetesVersion}`,
    ...(isVersionNamed ? [] : ['--lenient']),
    ...Object.entries(featureGates).map(([name, isOn]) => `--feature-gates=${name}=${isOn}`),
  ]
}

function storeFlags({ cluster, paths }: ArgumentsInput, spec: ProcessSpec): readonly string[] {
  const { pki } = paths
  const { heartbeatIntervalMs, electionTimeoutMs } = cluster
  const { client, peerUrl } = memberAddressOf(cluster, spec.name)
  return [
    `--name=${spec.name}`,
    `--data-dir=${paths.data}/${spec.name}`,
    `--listen-client-urls=https://${formatAddress(client)}`,
    `--listen-peer-urls=${peerUrl}`,
    ...membershipFlags(cluster, spec.name),
    ...(heartbeatIntervalMs ? [`--heartbeat-interval=${heartbeatIntervalMs}`] : []),
    ...(electionTimeoutMs ? [`--election-timeout=${electionTimeoutMs}`] : []),
    `--cert-file=${pki}/${spec.name}-server.crt`,
    `--key-file=${pki}/${spec.name}-server.key`,
    `--trusted-ca-file=${pki}/store-ca.crt`,
    `--peer-cert-file=${pki}/${spec.name}-peer.crt`,
    `--peer-key-file=${pki}/${spec.name}-peer.key`,
    `--peer-trusted-ca-file=${pki}/peer-ca.crt`,
  ]
}

function apiserverFlags({ cluster, paths }: ArgumentsInput, spec: ProcessSpec): readonly string[] {
  const { pki } = paths
  const bridge = cluster.network?.bridgeAddress
  const { first, last } = sourcePortsOf(cluster, spec)
  return [
    `--name=${spec.name}`,
    `--bind-address=${[spec.host, !cluster.runtime.rootless && bridge, cluster.machine?.address].filter(Boolean).join(',')}`,
    `--secure-port=${portOf(spec, 'secure')}`,
    `--advertise-address=${bridge ?? spec.host}`,
    ...aliasFlags(cluster, spec),
    ...(bridge && !cluster.machine ? [`--source-ports=${first}-${last}`] : []),
    ...etcdFlags(cluster.etcd ?? ownStore(cluster, pki)),
    `--client-ca-file=${pki}/ca.crt`,
    `--tls-cert-file=${pki}/apiserver.crt`,
    `--tls-private-key-file=${pki}/apiserver.key`,
    `--kubelet-certificate-authority=${pki}/ca.crt`,
    `--kubelet-client-certificate=${pki}/apiserver-kubelet.crt`,
    `--kubelet-client-key=${pki}/apiserver-kubelet.key`,
    `--proxy-client-cert-file=${pki}/front-proxy-client.crt`,
    `--proxy-client-key-file=${pki}/front-proxy-client.key`,
    `--service-account-key-file=${pki}/sa.pub`,
    `--service-account-signing-key-file=${pki}/sa.key`,
    '--service-account-issuer=https://kubernetes.default.svc.cluster.local',
    `--service-cluster-ip-range=${both(cluster.serviceCidr, cluster.network?.ipv6?.serviceCidr)}`,
    `--requestheader-client-ca-file=${pki}/front-proxy-ca.crt`,
    '--requestheader-allowed-names=front-proxy-client',
    '--enable-bootstrap-token-auth=true',
    ...(cluster.machine ? [`--revoked-groups-file=${paths.revokedGroups}`] : []),
  ]
}

/** See `network/apiserver-aliases.ts`. */
function aliasFlags({ network, basePort }: ClusterFile, spec: ProcessSpec): readonly string[] {
  const aliases = network ? apiserverAliasesOf(network.index) : []
  const alias = aliases.find(({ number }) => basePort + number === portOf(spec, 'secure'))
  return alias ? [`--advertise-alias=${alias.address}:${basePort + 1}`] : []
}

function ownStore(cluster: ClusterFile, pki: string): EtcdEngine {
  return {
    servers: memberAddressesOf(cluster).map(({ client }) => `skedia://${formatAddress(client)}`),
    caFile: `${pki}/store-ca.crt`,
    certificateFile: `${pki}/apiserver-store.crt`,
    keyFile: `${pki}/apiserver-store.key`,
  }
}

function controllerManagerFlags(input: ArgumentsInput, spec: ProcessSpec): readonly string[] {
  const { cluster, paths } = input
  return [
    ...clientFlags(input, 'controller-manager', apiserverUrls(cluster, '127.0.0.1')),
    `--identity=${spec.name}`,
    `--root-ca-file=${paths.pki}/ca.crt`,
    `--service-account-private-key-file=${paths.pki}/sa.key`,
    `--cluster-signing-cert-file=${paths.pki}/ca.crt`,
    `--cluster-signing-key-file=${paths.pki}/ca.key`,
    ...(cluster.network
      ? [`--cluster-cidr=${both(cluster.network.podCidr, cluster.network.ipv6?.podCidr)}`]
      : []),
    '--cloud-provider=local',
    `--cloud-config=${paths.cloudConfig}`,
  ]
}

function kubeletFlags(input: ArgumentsInput, spec: ProcessSpec): readonly string[] {
  const { cluster, paths } = input
  if (spec.node === undefined) return fakeKubeletFlags(input)
  const network = namespaceOf(cluster, spec)
  return [
    ...clientFlags(input, spec.name, apiserverUrls(cluster, hostSeenFrom(cluster))),
    ...identityFlags(cluster, spec.node),
    `--node-ip=${both(spec.host, network?.ipv6?.address)}`,
    `--port=${portOf(spec, 'secure')}`,
    `--root-dir=${paths.nodes}/${spec.node}`,
    `--image-dir=${paths.images}`,
    `--client-ca-file=${paths.pki}/ca.crt`,
    `--tls-cert-file=${paths.pki}/${spec.node}-server.crt`,
    `--tls-private-key-file=${paths.pki}/${spec.node}-server.key`,
    ...(network
      ? [
          `--pod-cidr=${both(network.podCidr, network.ipv6?.podCidr)}`,
          `--host-gateway=${hostSeenFrom(cluster)}`,
          `--host-loopback=${hostAddressOf(cluster)}`,
          `--cgroup-root=${cgroupOf(cluster)}/${spec.node}`,
          ...(cluster.hasOwnNodeState ? [`--local-node-id=${cluster.id}-${spec.node}`] : []),
          policyFlag,
        ]
      : [`--pod-cidr=${subnetOf(podCidrOf(0, cluster.ranges), processNumberOf(spec.node) - 1)}`]),
    ...dnsFlags(input, spec),
    ...nodeSettingsFlags(cluster.nodeSettings),
    `--pod-manifest-path=${paths.manifests}/${spec.node}`,
    `--host-processes-file=${paths.hostProcesses}`,
    // Mirror pods must not reduce the capacity for the user's pods.
    `--max-pods=${podsPerNode + cluster.processes.filter((one) => mirrorNodeOf(cluster, one) === spec.node).length}`,
    // The node shares the user's disk, so the default threshold of 10% would evict too early.
    '--eviction-hard=memory.available<100Mi,nodefs.available<1%,nodefs.inodesFree<1%',
    `--container-runtime=${cluster.runtime.kind}`,
  ]
}

function identityFlags(cluster: ClusterFile, id: string): readonly string[] {
  const { labels, taints = [] } = cluster.nodeIdentities?.[id] ?? {}
  const pairs = Object.entries({ ...labels, [machineLabel]: cluster.id }).map((pair) => pair.join('='))
  return [
    `--hostname-override=${nodeNameOfId(cluster, id)}`,
    `--node-labels=${pairs.join(',')}`,
    ...(taints.length > 0 ? [`--register-with-taints=${taints.join(',')}`] : []),
  ]
}

function fakeKubeletFlags(input: ArgumentsInput): readonly string[] {
  const { cluster, paths } = input
  return [
    `--kubeconfig=${paths.pki}`,
    `--master=${apiserverUrls(cluster, '127.0.0.1')}`,
    `--fake-nodes=${cluster.shape.fakeNodes}`,
    '--node-ip=127.0.0.1',
    `--root-dir=${paths.nodes}`,
    `--image-dir=${paths.images}`,
    `--client-ca-file=${paths.pki}/ca.crt`,
    '--container-runtime=fake',
  ]
}

function proxyFlags(input: ArgumentsInput, spec: ProcessSpec): readonly string[] {
  const { cluster } = input
  return [
    ...clientFlags(input, spec.name, apiserverUrls(cluster, hostSeenFrom(cluster))),
    `--hostname-override=${nodeNameOfId(cluster, spec.node ?? spec.name)}`,
    `--proxy-mode=${cluster.network ? 'nftables' : 'none'}`,
    ...(cluster.network
      ? [
          `--cluster-cidr=${both(cluster.network.podCidr, cluster.network.ipv6?.podCidr)}`,
          `--api-balancer-port=${cluster.basePort}`,
          `--state-prefix=${input.paths.run}/${spec.name}`,
          policyFlag,
        ]
      : []),
    ...dnsFlags(input, spec),
  ]
}

/** The proxy serves the node's DNS, and the kubelet is its standby. */
function dnsFlags({ cluster, paths }: ArgumentsInput, spec: ProcessSpec): readonly string[] {
  if (cluster.network === undefined) return []
  // A loopback address from the user means the host's loopback, but each node has a loopback of its own.
  const upstreams = (cluster.dnsUpstreams ?? []).map((server) =>
    server.replace(/^127\.0\.0\.1(?=:|$)/, hostAddressOf(cluster)),
  )
  return [
    `--cluster-dns=${cluster.network.dnsAddress}`,
    '--cluster-domain=cluster.local',
    `--dns-state-file=${paths.run}/${spec.node}-names.json`,
    `--dns-relay=${cluster.network.bridgeAddress}`,
    `--host-alias=host.skedia.internal=${hostAddressOf(cluster)}`,
    ...(cluster.hostAliases ?? []).map((alias) => `--host-alias=${alias.join('=')}`),
    ...(upstreams.length > 0 ? [`--dns-upstream=${upstreams.join(',')}`] : []),
  ]
}

/** A value per IP family, as upstream's flags take them. */
function both(ipv4: string, ipv6: string | undefined): string {
  return ipv6 === undefined ? ipv4 : `${ipv4},${ipv6}`
}

/**
 * f1 connects the host to the nodes: published ports, load balancers, and the relay to the host's DNS
 * servers.
 */
function frontFlags(input: ArgumentsInput): readonly string[] {
  const { cluster } = input
  const [proxy] = processesOfKind(cluster, 'proxy')
  return [
    ...(cluster.network && !cluster.runtime.rootless
      ? [`--dns-relay=${cluster.network.bridgeAddress}`, `--balancer-cidr=${cluster.network.balancerCidr}`]
      : []),
    ...(cluster.network
      ? [`--state-file=${input.paths.run}/f1-ports.json`, `--bridge-address=${cluster.network.bridgeAddress}`]
      : []),
    ...(cluster.publishAddress ? [`--publish-address=${cluster.publishAddress}`] : []),
    ...(cluster.machine ? [`--node-name=${nodeNameOfId(cluster, `n${cluster.machine.number}`)}`] : []),
    // A proxy's permissions are sufficient for publishing ports.
    ...(cluster.network && proxy ? clientFlags(input, proxy.name, apiserverUrls(cluster, '127.0.0.1')) : []),
  ]
}

function clientFlags(input: ArgumentsInput, identity: string, servers: string): readonly string[] {
  return [`--kubeconfig=${input.paths.pki}/${identity}.kubeconfig`, `--master=${servers}`]
}

function namespaceOf(cluster: ClusterFile, spec: ProcessSpec): NodeNetworkSpec | undefined {
  return cluster.network?.nodes.find((node) => node.node === spec.node)
}

/** The address at which processes in a node's network namespace find the apiservers. */
function hostSeenFrom(cluster: ClusterFile): string {
  return cluster.network?.bridgeAddress ?? '127.0.0.1'
}

/** Comma-separated. Clients fail over between them. */
function apiserverUrls(cluster: ClusterFile, host: string): string {
  // Joined machines come and go, so their clients use the supervisor's load balancer, which follows them.
  if (cluster.machine) return `https://${host}:${cluster.basePort}`
  return processesOfKind(cluster, 'apiserver')
    .map((spec) => `https://${host}:${portOf(spec, 'secure')}`)
    .join(',')
}

/**
 * The `host:port` at which a process dials each of its servers, by the server's name. Without `spec`, returns
 * the addresses that the supervisor dials.
 */
export function serversOf(cluster: ClusterFile, spec?: ProcessSpec): Readonly<Record<string, string>> {
  if (spec?.kind === 'apiserver')
    return Object.fromEntries(
      memberAddressesOf(cluster).map(({ name, client }) => [name, formatAddress(client)]),
    )
  const host = spec?.node === undefined ? '127.0.0.1' : hostSeenFrom(cluster)
  return Object.fromEntries([
    ...processesOfKind(cluster, 'apiserver').map((one) => [one.name, `${host}:${portOf(one, 'secure')}`]),
    ...(spec ? [['supervisor', `${host}:${cluster.basePort}`]] : []),
  ])
}
