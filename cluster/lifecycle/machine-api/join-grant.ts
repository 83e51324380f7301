/**
 * Builds the settings and credentials that a joining machine receives. A worker gets only its own node's
 * keys.
 */
import { defined } from '../../../lib/platform/assert.ts'
import type { Files } from '../../../lib/platform/files.ts'
import { planCertificates, rootCredentialFiles } from '../../state/pki/certificate-plan.ts'
import type { PkiFiles } from '../../state/pki/certificate-store.ts'
import { clusterPaths, type MachineRecord, clusterSettingsOf } from '../../definition/cluster-file.ts'
import { type PlanOptions, replan } from '../../definition/cluster-plan.ts'
import { mapInputFiles, nodeArgsOf } from '../../definition/extra-args.ts'
import type { FoundCluster } from '../../state/directory/location.ts'
import { ManagedCluster } from '../../operations/managed-cluster.ts'
import { machineShape } from '../../machines/machine-options.ts'

type FileSettings = Pick<PlanOptions, 'etcd' | 'schedulerConfig' | 'nodeSettings' | 'extraArgs'>

export interface JoinDiscovery {
  readonly certificate: string
  readonly clientAddress: string
  /** Identifies the cluster when a rotation or a restore has changed its CA. */
  readonly createdAt?: string | undefined
}

export interface JoinGrant {
  readonly settings: Omit<PlanOptions, 'name' | 'id' | 'skediaVersion' | 'runtime'> & {
    readonly machine: MachineRecord
    readonly networkIndex: number
  }
  readonly files: PkiFiles
}

/** Enough to verify apiservers and the machine API. */
const publicFiles = ['ca.crt', 'store-ca.crt']

export function grantFor(files: Files, { cluster, dir }: FoundCluster, machine: MachineRecord): JoinGrant {
  const { createdAt, basePort, registry, token, etcd } = cluster
  const isControlPlane = machine.role === 'control-plane'
  const settings = {
    ...clusterSettingsOf(cluster),
    // Any address but 0.0.0.0 belongs to this machine alone, so the joining machine must not publish ports on
    // it.
    publishAddress: cluster.publishAddress === '0.0.0.0' ? cluster.publishAddress : undefined,
    nodeIdentities: undefined,
    configKeys: undefined,
    hasOwnNodeState: undefined,
    createdAt,
    basePort,
    registry,
    machine,
    networkIndex: defined(cluster.network, 'the network of a cluster with machines').index,
    shape: machineShape(machine.role, etcd !== undefined),
    ...(isControlPlane
      ? { token, etcd }
      : {
          schedulerConfig: undefined,
          tlsSans: undefined,
          extraArgs: cluster.extraArgs && nodeArgsOf(cluster.extraArgs),
        }),
  }
  const granted = readPkiFiles(files, dir, isControlPlane ? rootCredentialFiles : publicFiles)
  const attached = mapSettingFiles(settings, (path, file) => {
    granted[file] = files.readText(path)
    return file
  })
  return { settings: { ...settings, ...attached }, files: granted }
}

/**
 * Issues the certificates of a worker. The names in them come from the registry, never from the worker's
 * request.
 */
export async function issueWorkerCertificates(
  { platform, cluster, dir, certificates }: ManagedCluster,
  machine: MachineRecord,
): Promise<PkiFiles> {
  const files = readPkiFiles(platform.files, dir, publicFiles)
  const worker = replan(cluster, {
    machine: { ...machine, role: 'worker' },
    shape: machineShape('worker', false),
  })
  for (const spec of planCertificates(worker)) {
    const { certificate, privateKey } = await certificates.issue(spec)
    files[`${spec.name}.key`] = privateKey
    files[`${spec.name}.crt`] = certificate
  }
  return files
}

/** Maps each path in the settings. `file` is the name of its copy on a joined machine. */
export function mapSettingFiles(
  { etcd, schedulerConfig, nodeSettings, extraArgs }: FileSettings,
  map: (path: string, file: string) => string,
): FileSettings {
  return {
    extraArgs: extraArgs && mapInputFiles(extraArgs, map),
    schedulerConfig: schedulerConfig && map(schedulerConfig, 'scheduler.yaml'),
    nodeSettings: {
      ...nodeSettings,
      ...(nodeSettings?.registryCaFile && {
        registryCaFile: map(nodeSettings.registryCaFile, 'registry-ca.crt'),
      }),
    },
    etcd: etcd && {
      servers: etcd.servers,
      ...(etcd.caFile && { caFile: map(etcd.caFile, 'etcd-ca.crt') }),
      ...(etcd.certificateFile && { certificateFile: map(etcd.certificateFile, 'etcd-client.crt') }),
      ...(etcd.keyFile && { keyFile: map(etcd.keyFile, 'etcd-client.key') }),
    },
  }
}

function readPkiFiles(files: Files, dir: string, names: readonly string[]): Record<string, string> {
  return Object.fromEntries(names.map((name) => [name, files.readText(`${clusterPaths(dir).pki}/${name}`)]))
}
