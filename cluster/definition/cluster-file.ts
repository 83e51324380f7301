/**
 * `cluster.json`: the definition of a cluster. A member is identified by the token and its name, so ports can
 * change between starts.
 */
import { isKubernetesVersion, type SupportedVersion, type Switches } from '../../lib/api/features.ts'
import type { ProcessKind } from '../../lib/faults/active/fault-target.ts'
import { defined, messageOf } from '../../lib/platform/assert.ts'
import type { Files } from '../../lib/platform/files.ts'
import { CliError } from '../../lib/component/cli-error.ts'
import { quoted } from '../../lib/platform/encoding/shell-words.ts'
import type { NodeSettings, Pairs } from '../../kubelet/startup/node-settings.ts'
import type { RotationGoal } from './rotation-goal.ts'

/** Any other format version is refused. */
export const clusterFileVersion = 1

export type { ProcessKind }

/** A process of the cluster. Ports of processes in a node's network namespace are not the host's. */
export interface ProcessSpec {
  /** `m1`, `a1`, `c1`, `s1`, `n1`, `p1`, `f1`, or `fake` for the process that runs all fake nodes. */
  readonly name: string
  readonly kind: ProcessKind
  /** The loopback or node address on which the process listens. */
  readonly host: string
  /** By purpose: `client`, `peer`, `secure`, `health`. */
  readonly ports: Readonly<Record<string, number>>
  /** For kubelets and proxies: the node's id; see `node-identity.ts`. */
  readonly node?: string
}

/** A node's network namespace. */
export interface NodeNetworkSpec {
  readonly node: string
  readonly namespace: string
  readonly address: string
  readonly podCidr: string
  /** Set in dual-stack clusters. */
  readonly ipv6?: { readonly address: string; readonly podCidr: string } | undefined
}

/** The network of a cluster with real containers. */
export interface ClusterNetwork {
  /** Selects the address ranges: 10.(64+index) for nodes and 10.(244-index) for pods. */
  readonly index: number
  readonly bridge: string
  readonly bridgeAddress: string
  readonly nodeCidr: string
  readonly podCidr: string
  /** The cluster DNS address: the tenth in the Service range. */
  readonly dnsAddress: string
  /** Addresses of load balancers: part of the nodes' subnet. */
  readonly balancerCidr: string
  readonly nodes: readonly NodeNetworkSpec[]
  /** Set in dual-stack clusters. */
  readonly ipv6?:
    | { readonly bridgeAddress: string; readonly podCidr: string; readonly serviceCidr: string }
    | undefined
}

/** `runc` runs containers. `fake` simulates pods, and `reason` says why. */
export interface RuntimeChoice {
  readonly kind: 'runc' | 'fake'
  readonly reason?: string
  /** Commands that would make runc available. */
  readonly fixes?: readonly string[]
  /** The nodes run in a user namespace; see `cluster/network/rootless/`. */
  readonly rootless?: true
}

/** An external etcd that replaces the built-in store. Paths are absolute. */
export interface EtcdEngine {
  /** `http://` or `https://` URLs of its members. */
  readonly servers: readonly string[]
  readonly caFile?: string
  readonly certificateFile?: string
  readonly keyFile?: string
}

export interface ClusterShape {
  /** 0 with an external etcd. */
  readonly members: number
  readonly apiservers: number
  /** The number of controller-managers, and also of schedulers, on a single machine. Default 2. */
  readonly replicas?: number | undefined
  readonly nodes: number
  readonly fakeNodes: number
  /**
   * Each node is a local machine; see `machines.ts`. Every member then has a node, an apiserver, a
   * controller-manager and a scheduler with its number, whatever the counts above ask for.
   */
  readonly hasMachines?: true | undefined
}

/** The store's membership history. Absent until every founding member has started once. */
export interface Membership {
  /** Raft's log does not record the first members, so a founding member always starts with this list. */
  readonly founders: readonly string[]
  /** Members on this machine that were added or replaced later. */
  readonly joined: readonly string[]
  /** The added member that is not yet known to be a voter. */
  readonly joining?: string | undefined
  /** Set if the store was recovered or restored. */
  readonly firstRevision?: number | undefined
}

export interface BackupSchedule {
  readonly everyMs: number
  readonly keep: number
  readonly directory?: string | undefined
  /** A shell command; `$1` is the new file. */
  readonly hook?: string | undefined
}

export type MachineRole = 'control-plane' | 'worker'

/** One machine of a cluster that spans several. */
export interface MachineRecord {
  /** The machine's number, which also appears in the names of its processes and its node. */
  readonly number: number
  readonly role: MachineRole
  readonly address: string
  /** SHA-256 of the secret with which the machine authenticates to the others. */
  readonly secretDigest: string
  /**
   * After a rotation, the digests that are accepted in place of `secretDigest`, which still identifies the
   * machine.
   */
  readonly acceptedDigests?: readonly string[] | undefined
  /** The version of the registry that added the machine. */
  readonly sinceVersion: number
  /** Default: `n` and its number. */
  readonly nodeName?: string | undefined
}

/** What the cluster remembers of a join token. It is not enough to use the token. */
export interface TokenRecord {
  readonly id: string
  readonly role: MachineRole
  readonly expiresMs: number
  readonly isRevoked?: true
}

export interface MachineRegistry {
  /** Increases with every change. */
  readonly version: number
  readonly lastNumber: number
  readonly machines: readonly MachineRecord[]
  /** The numbers of machines that were admitted and have not started yet. */
  readonly joining?: readonly number[] | undefined
  readonly tokens?: readonly TokenRecord[] | undefined
  /** The certificate groups of removed machines. */
  readonly revokedGroups?: readonly string[] | undefined
  /** The key rotation that is in progress, if there is one. */
  readonly rotation?: RotationGoal | undefined
}

export interface AddressRanges {
  readonly podCidr?: string | undefined
  readonly serviceCidr?: string | undefined
}

export interface NodeIdentity {
  readonly name?: string | undefined
  readonly labels?: Readonly<Record<string, string>> | undefined
  /** As `key=value:effect`. */
  readonly taints?: readonly string[] | undefined
}

/** An argument, or a flag with the absolute path of a file that the component reads. */
export type ExtraArg = string | { readonly flag: string; readonly file: string }
export type ExtraArgs = Readonly<Partial<Record<ProcessKind, readonly ExtraArg[]>>>

/** The settings from the flags and the configuration file of `skedia up` that persist across restarts. */
export interface ClusterSettings {
  readonly kubernetesVersion: SupportedVersion
  /** The user chose the version, so the components behave exactly like that release. */
  readonly isVersionNamed?: boolean | undefined
  readonly featureGates?: Switches | undefined
  /** Upstream DNS servers as `ip:port`. Default: the machine's. */
  readonly dnsUpstreams?: readonly string[] | undefined
  /** The absolute path of the schedulers' KubeSchedulerConfiguration. */
  readonly schedulerConfig?: string | undefined
  readonly nodeSettings?: NodeSettings | undefined
  /**
   * Each node has its own ids, /run and /var/log. Unset for a cluster that began on several hosts, or before
   * release 0.8.0, whose pods have their files in the host's directories.
   */
  readonly hasOwnNodeState?: boolean | undefined
  /** Additional names and addresses in the apiservers' certificate. */
  readonly tlsSans?: readonly string[] | undefined
  readonly heartbeatIntervalMs?: number | undefined
  readonly electionTimeoutMs?: number | undefined
  /** Where NodePorts, LoadBalancer ports and hostPorts are served. Default: 127.0.0.1. */
  readonly publishAddress?: string | undefined
  /** Additional DNS names, each with an address or another name. */
  readonly hostAliases?: Pairs | undefined
  readonly extraArgs?: ExtraArgs | undefined
  /** Only the address ranges that the user chose. */
  readonly ranges?: AddressRanges | undefined
  /** By id, such as `n1`. */
  readonly nodeIdentities?: Readonly<Record<string, NodeIdentity>> | undefined
  /** The keys of the last configuration file. */
  readonly configKeys?: readonly string[] | undefined
}

interface CommonFields extends ClusterSettings {
  readonly version: number
  readonly name: string
  /** Six hex digits, unique on this machine: names bridges, namespaces and tables. */
  readonly id: string
  readonly createdAt: string
  readonly skediaVersion: string
  /** With several machines, `shape` and `processes` describe only this one. */
  readonly shape: ClusterShape
  readonly basePort: number
  readonly serviceCidr: string
  readonly runtime: RuntimeChoice
  readonly processes: readonly ProcessSpec[]
}

/** The fields that depend on each other. `ClusterFile` lists their valid combinations. */
interface DependentFields {
  /** The store's cluster id is derived from this. A recovery or restore changes it. */
  readonly token: string
  readonly etcd: EtcdEngine
  readonly membership: Membership | undefined
  readonly backups: BackupSchedule | undefined
  readonly network: ClusterNetwork
  readonly machine: MachineRecord
  readonly registry: MachineRegistry
  /** The cluster has removed this machine, which starts nothing until it has joined again. */
  readonly isRemoved: boolean | undefined
}

type With<Field extends keyof DependentFields> = Pick<DependentFields, Field>
type Without<Field extends keyof DependentFields> = { readonly [Name in Field]?: undefined }

type ControlPlane = With<'token' | 'backups'> &
  ((With<'membership'> & Without<'etcd'>) | (With<'etcd'> & Without<'membership'>))

type Joined<Role extends MachineRole> = With<'network' | 'registry' | 'isRemoved'> & {
  readonly runtime: { readonly kind: 'runc'; readonly rootless?: undefined }
  readonly machine: MachineRecord & { readonly role: Role }
}

type Pods =
  | ({ readonly runtime: { readonly kind: 'runc' } } & With<'network'>)
  | ({ readonly runtime: { readonly kind: 'fake' } } & Without<'network'>)

export type ClusterFile = CommonFields &
  (
    | (ControlPlane & Pods & Without<'machine' | 'registry' | 'isRemoved'>)
    | (ControlPlane & Joined<'control-plane'>)
    | (Joined<'worker'> & Without<'token' | 'etcd' | 'membership' | 'backups'>)
  )

/** A cluster definition that may have any combination of the dependent fields, including invalid ones. */
export type ClusterDraft = CommonFields & {
  readonly [Name in keyof DependentFields]?: DependentFields[Name] | undefined
}

/**
 * Drops the fields that do not apply, such as the placeholders of earlier releases.
 * @throws RangeError if a required one is missing
 */
export function toClusterFile(draft: ClusterDraft): ClusterFile {
  const { token, etcd, membership, backups, network, machine, registry, isRemoved, runtime, ...common } =
    draft
  const controlPlane = (): ControlPlane => ({
    token: required(token, 'token'),
    backups,
    ...(etcd ? { etcd } : { membership }),
  })
  if (machine === undefined)
    return runtime.kind === 'fake'
      ? { ...common, ...controlPlane(), runtime: { ...runtime, kind: 'fake' } }
      : {
          ...common,
          ...controlPlane(),
          runtime: { ...runtime, kind: 'runc' },
          network: required(network, 'network'),
        }
  const joined = {
    ...common,
    runtime: { kind: 'runc' as const },
    network: required(network, 'network'),
    registry: required(registry, 'registry'),
    isRemoved,
  }
  return machine.role === 'worker'
    ? { ...joined, machine: { ...machine, role: 'worker' as const } }
    : { ...joined, ...controlPlane(), machine: { ...machine, role: 'control-plane' as const } }
}

function required<T>(value: T | undefined, field: string): T {
  if (value === undefined) throw new RangeError(`the field ${field} is missing`)
  return value
}

export function clusterSettingsOf(from: ClusterSettings): ClusterSettings {
  const { kubernetesVersion, isVersionNamed, featureGates, dnsUpstreams, schedulerConfig } = from
  const { nodeSettings, tlsSans, heartbeatIntervalMs, electionTimeoutMs, publishAddress, hostAliases } = from
  const { extraArgs, ranges, nodeIdentities, configKeys, hasOwnNodeState } = from
  return {
    ...{ kubernetesVersion, isVersionNamed, featureGates, dnsUpstreams, schedulerConfig },
    ...{ nodeSettings, tlsSans, heartbeatIntervalMs, electionTimeoutMs, publishAddress, hostAliases },
    ...{ extraArgs, ranges, nodeIdentities, configKeys, hasOwnNodeState },
  }
}

/** Returns the store's token. Do not call this on a worker, which does not know the token. */
export function storeTokenOf({ token }: ClusterFile): string {
  return defined(token, "the store's token")
}

/** The layout of a cluster's directory. */
export function clusterPaths(dir: string) {
  return {
    dir,
    /** Written before anything else, so it shows that the directory is Skedia's. */
    marker: `${dir}/.skedia-cluster`,
    clusterFile: `${dir}/cluster.json`,
    journal: `${dir}/operations.json`,
    kubeconfig: `${dir}/kubeconfig`,
    pki: `${dir}/pki`,
    data: `${dir}/data`,
    /**
     * The directory in which a new store is prepared. It is inside `data`, because `data` may be a separate
     * file system and a rename cannot cross file systems.
     */
    staging: `${dir}/data/staging`,
    backups: `${dir}/backups`,
    logs: `${dir}/logs`,
    nodes: `${dir}/nodes`,
    manifests: `${dir}/manifests`,
    images: `${dir}/images`,
    run: `${dir}/run`,
    /** What each process has recorded of its elections since the cluster started. */
    elections: `${dir}/run/elections`,
    cloudConfig: `${dir}/run/cloud.json`,
    revokedGroups: `${dir}/run/revoked-groups`,
    /** Exists from a restore until the Nodes have this cluster's pod ranges. */
    restoredNodes: `${dir}/run/restored-nodes`,
    control: `${dir}/run/supervisor.json`,
    /** Holds the path of the user's kubeconfig, once the cluster has a context there. */
    mergedInto: `${dir}/run/merged-into`,
    hostProcesses: `${dir}/run/host-processes.json`,
    virtualHost: `${dir}/run/virtual-host.json`,
    enterScript: `${dir}/run/enter`,
    tunnelSocket: `${dir}/run/tunnel.sock`,
    clientCopy: `${dir}/run/client-copy.json`,
    /** This file exists only in a sudo user's client copy. It holds the path of root's cluster directory. */
    origin: `${dir}/run/origin`,
    children: `${dir}/run/processes.json`,
    /** Exists only while systemd runs the cluster. */
    pidFile: `${dir}/run/supervisor.pid`,
  }
}

export type ClusterPaths = ReturnType<typeof clusterPaths>

/**
 * Undefined if `dir` contains no cluster.
 * @throws CliError if the file is malformed or has another format version
 */
export function readClusterFile(files: Files, dir: string): ClusterFile | undefined {
  const path = clusterPaths(dir).clusterFile
  if (!files.exists(path)) return undefined
  const refuse = (found: string) =>
    new CliError({
      code: 'E_CLUSTER_FILE',
      message: `cannot use the cluster in ${dir}`,
      found: `${path}: ${found}`,
      fixes: [
        { command: `skedia up --restore ${newestBackup(files, dir)}`, why: 'return to a backup' },
        {
          command: `mv ${quoted(dir)} ${quoted(`${dir}.damaged`)}`,
          why: 'or start again, and keep the files',
        },
      ],
    })
  try {
    return parseClusterFile(files.readText(path))
  } catch (error) {
    throw refuse(messageOf(error))
  }
}

/** Reads the file of any release. @throws SyntaxError, RangeError */
export function parseClusterFile(text: string): ClusterFile {
  const parsed: unknown = JSON.parse(text)
  if (!isDraft(parsed)) throw new RangeError('required fields are missing')
  if (parsed.version !== clusterFileVersion)
    throw new RangeError(`format version ${parsed.version}, this skedia reads version ${clusterFileVersion}`)
  // Up to release 0.3.0, every cluster was Kubernetes 1.33.
  const { kubernetesVersion = '1.33' } = parsed
  if (!isKubernetesVersion(kubernetesVersion))
    throw new RangeError(`this skedia does not implement Kubernetes ${String(kubernetesVersion)}`)
  return toClusterFile({ ...parsed, kubernetesVersion })
}

export function clusterFileText(cluster: ClusterFile): string {
  return `${JSON.stringify(cluster, undefined, 2)}\n`
}

/**
 * The path of the newest backup as a shell word, or `FILE` if there is none. Backups are named after their
 * time.
 */
export function newestBackup(files: Files, dir: string): string {
  const { backups } = clusterPaths(dir)
  const timeOf = (name: string) => /(\d{8}T\d{6}Z)\.tar$/.exec(name)?.[1] ?? ''
  const names = files.exists(backups) ? files.list(backups).filter(timeOf) : []
  const newest = names.toSorted((one, other) => timeOf(one).localeCompare(timeOf(other))).at(-1)
  return newest === undefined ? 'FILE' : quoted(`${backups}/${newest}`)
}

/** Replaces `cluster.json` atomically and durably, unless it is unchanged. */
export function writeClusterFile(files: Files, dir: string, cluster: ClusterFile): void {
  const path = clusterPaths(dir).clusterFile
  const text = clusterFileText(cluster)
  if (!files.exists(path) || files.readText(path) !== text)
    files.write(path, text, { mode: 0o600, isDurable: true })
}

/** @throws CliError E_NO_PROCESS */
export function processNamed(cluster: ClusterFile, name: string): ProcessSpec {
  const found = cluster.processes.find((spec) => spec.name === name)
  if (found !== undefined) return found
  throw new CliError({
    code: 'E_NO_PROCESS',
    message: `cluster ${cluster.name} has no process "${name}"`,
    found: `it has ${cluster.processes.map((spec) => spec.name).join(' ')}`,
    fixes: [{ command: 'skedia status', why: 'list the processes' }],
  })
}

/** All processes of a kind, in the order of their numbers. */
export function processesOfKind(cluster: ClusterFile, kind: ProcessKind): readonly ProcessSpec[] {
  return cluster.processes.filter((spec) => spec.kind === kind)
}

export function isWorker(cluster: Pick<ClusterDraft, 'machine'>): boolean {
  return cluster.machine?.role === 'worker'
}

/** 3 for `m3`. */
export function processNumberOf(name: string): number {
  return Number(name.slice(1))
}

/** Numbers can have gaps after a removal. Each node has one proxy, so `proxy` gives the nodes' numbers. */
export function numbersOfKind(cluster: ClusterFile, kind: ProcessKind): readonly number[] {
  return processesOfKind(cluster, kind).map(({ name }) => processNumberOf(name))
}

/** Returns a port that the plan always assigns to this process. */
export function portOf(spec: ProcessSpec, purpose: string): number {
  const port = spec.ports[purpose]
  if (port === undefined) throw new Error(`process ${spec.name} has no ${purpose} port in cluster.json`)
  return port
}

function isRecord(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null
}

/** Checks only the essential fields, because only Skedia writes the file. */
function isDraft(
  value: unknown,
): value is Omit<ClusterDraft, 'kubernetesVersion'> & { kubernetesVersion?: unknown } {
  return (
    isRecord(value) &&
    typeof value['version'] === 'number' &&
    typeof value['name'] === 'string' &&
    typeof value['id'] === 'string' &&
    isRecord(value['shape']) &&
    isRecord(value['runtime']) &&
    Array.isArray(value['processes']) &&
    value['processes'].every(
      (spec) => isRecord(spec) && typeof spec['name'] === 'string' && isRecord(spec['ports']),
    )
  )
}
