/**
 * Plans a cluster's certificates. Pure. Four CAs keep an identity for one connection from being valid on
 * another: `ca` for the Kubernetes API and kubelets, `front-proxy-ca` for API aggregation, `store-ca` for
 * store clients, and `peer-ca` for traffic between members.
 * Source: Kubernetes "PKI certificates and requirements".
 */
import { type ClusterFile, isWorker, processesOfKind } from '../../definition/cluster-file.ts'
import { apiserverAliasesOf, apiserversMax, bridgeAddressOf } from '../../definition/cluster-plan.ts'
import { controlPlaneOf, machineGroupOf } from '../../definition/machine-list.ts'
import { nodeNameOfId } from '../../definition/node-identity.ts'

export type CaName = 'ca' | 'front-proxy-ca' | 'store-ca' | 'peer-ca'

export const caNames: readonly CaName[] = ['ca', 'front-proxy-ca', 'store-ca', 'peer-ca']

/** The files in `pki/` from which all others can be reissued. */
export const rootCredentialFiles: readonly string[] = [
  ...caNames.flatMap((name) => [`${name}.crt`, `${name}.key`]),
  'sa.key',
  'sa.pub',
]

/** A leaf certificate: `<name>.crt` and `<name>.key` in the cluster's `pki/`. */
export interface CertificateSpec {
  readonly name: string
  /** The signing CA. Specs are stored in `issued.json`, so a renamed field reissues every certificate. */
  readonly authority: CaName
  readonly commonName: string
  readonly organizations: readonly string[]
  readonly dnsNames: readonly string[]
  readonly ipAddresses: readonly string[]
  readonly usages: readonly ('server' | 'client')[]
}

/** Every leaf, in a fixed order. */
export function planCertificates(cluster: ClusterFile): readonly CertificateSpec[] {
  const { machine } = cluster
  const own = isWorker(cluster) ? [] : [...storeCertificates(cluster), ...controlPlaneCertificates(cluster)]
  return [...own, ...nodeCertificates(cluster)].map((spec) =>
    machine && spec.authority === 'ca' && spec.usages.includes('client')
      ? { ...spec, organizations: [...spec.organizations, machineGroupOf(machine)] }
      : spec,
  )
}

function leaf(
  spec: Partial<CertificateSpec> & Pick<CertificateSpec, 'name' | 'commonName' | 'usages'>,
): CertificateSpec {
  return { authority: 'ca', organizations: [], dnsNames: [], ipAddresses: [], ...spec }
}

function storeCertificates(cluster: ClusterFile): readonly CertificateSpec[] {
  const advertised = cluster.machine ? [cluster.machine.address] : []
  const local = { dnsNames: ['localhost'], ipAddresses: ['127.0.0.1', '::1', ...advertised] }
  const extra = splitSans(cluster)
  const machineApi = advertised.map((address) =>
    leaf({
      name: 'machine-api',
      authority: 'store-ca',
      commonName: 'skedia-machine-api',
      usages: ['server'],
      dnsNames: extra.dnsNames,
      ipAddresses: [address, ...extra.ipAddresses],
    }),
  )
  const members = processesOfKind(cluster, 'store').flatMap(({ name }) => [
    leaf({
      name: `${name}-server`,
      authority: 'store-ca',
      commonName: name,
      usages: ['server', 'client'],
      ...local,
    }),
    leaf({
      name: `${name}-peer`,
      authority: 'peer-ca',
      commonName: name,
      usages: ['server', 'client'],
      ...local,
    }),
  ])
  const client = (name: string, commonName: string) =>
    leaf({ name, authority: 'store-ca', commonName, usages: ['client'] })
  return [
    ...members,
    ...machineApi,
    client('apiserver-store', 'skedia-apiserver'),
    client('admin-store', 'skedia-admin'),
  ]
}

function controlPlaneCertificates(cluster: ClusterFile): readonly CertificateSpec[] {
  const extra = splitSans(cluster)
  const serviceAddress = cluster.serviceCidr.replace(/\.\d+\/\d+$/, '.1')
  const client = (name: string, commonName: string, organizations: readonly string[] = []) =>
    leaf({ name, commonName, organizations, usages: ['client'] })
  return [
    leaf({
      name: 'apiserver',
      commonName: 'kube-apiserver',
      usages: ['server'],
      dnsNames: [
        'localhost',
        'kubernetes',
        ...['', '.svc', '.svc.cluster.local'].map((end) => `kubernetes.default${end}`),
        ...extra.dnsNames,
      ],
      ipAddresses: ['127.0.0.1', '::1', serviceAddress, ...endpointAddresses(cluster), ...extra.ipAddresses],
    }),
    // This identity is in no group, because an apiserver presents it to whichever server is at a Node's
    // address.
    client('apiserver-kubelet', 'kube-apiserver-kubelet-client'),
    leaf({
      name: 'front-proxy-client',
      authority: 'front-proxy-ca',
      commonName: 'front-proxy-client',
      usages: ['client'],
    }),
    client('controller-manager', 'system:kube-controller-manager'),
    client('scheduler', 'system:kube-scheduler'),
    client('admin', 'kubernetes-admin', ['system:masters']),
    client('front', 'skedia-front', ['system:monitoring']),
  ]
}

/** Any machine's load balancer can choose any apiserver, so each certificate has the addresses of all. */
function endpointAddresses(cluster: ClusterFile): readonly string[] {
  const { network, registry, machine } = cluster
  if (network === undefined) return []
  // On local machines an apiserver of any number can be added while the others run.
  const count = cluster.shape.hasMachines ? apiserversMax : cluster.shape.apiservers
  if (registry === undefined)
    return [network.bridgeAddress, ...apiserverAliasesOf(network.index, count).map(({ address }) => address)]
  return [
    ...registry.machines.map(({ number }) => bridgeAddressOf(network.index, number)),
    ...controlPlaneOf(cluster).map((one) => (one.number === machine.number ? machine : one).address),
  ]
}

function splitSans({ tlsSans = [] }: ClusterFile): Pick<CertificateSpec, 'dnsNames' | 'ipAddresses'> {
  const isIp = (name: string) => /^[\d.]+$|:/.test(name)
  return { dnsNames: tlsSans.filter((name) => !isIp(name)), ipAddresses: tlsSans.filter(isIp) }
}

function nodeCertificates(cluster: ClusterFile): readonly CertificateSpec[] {
  const kubelets = processesOfKind(cluster, 'kubelet').flatMap(({ node, host }) =>
    node === undefined ? [] : kubeletCertificates(node, host, nodeNameOfId(cluster, node)),
  )
  // Fake nodes share one identity, which impersonates each of them.
  const fakes = [
    leaf({
      name: 'fake',
      commonName: 'skedia-fake-nodes',
      organizations: ['system:simulated-nodes'],
      usages: ['client'],
    }),
    leaf({
      name: 'fake-server',
      commonName: 'skedia-fake-nodes',
      usages: ['server'],
      ipAddresses: ['127.0.0.1'],
    }),
  ]
  const proxies = processesOfKind(cluster, 'proxy').map(({ name }) =>
    leaf({
      name,
      commonName: 'system:kube-proxy',
      organizations: ['system:node-proxier'],
      usages: ['client'],
    }),
  )
  return [...kubelets, ...(cluster.shape.fakeNodes > 0 ? fakes : []), ...proxies]
}

function kubeletCertificates(node: string, host: string, nodeName = node): readonly CertificateSpec[] {
  return [
    leaf({
      name: node,
      commonName: `system:node:${nodeName}`,
      organizations: ['system:nodes'],
      usages: ['client'],
    }),
    leaf({
      name: `${node}-server`,
      commonName: `system:node:${nodeName}`,
      organizations: ['system:nodes'],
      usages: ['server'],
      // The certificate has no other names. With them, a node could pose as an apiserver behind the load
      // balancer on loopback.
      dnsNames: [node],
      ipAddresses: [host],
    }),
  ]
}
