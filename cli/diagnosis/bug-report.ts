/**
 * Collects the files of `skedia export`. A report is meant to be shared, so it contains no keys, tokens or
 * stored data. Objects appear only as `kubectl get -o wide` tables, which show neither Secrets nor
 * environment variables.
 */

import { type ClusterFile, clusterPaths, type MachineRecord } from '../../cluster/definition/cluster-file.ts'
import { endpointOf } from '../../cluster/definition/configuration.ts'
import { healthUrl } from '../../cluster/host/health/health-client.ts'
import { fetchText } from '../../lib/platform/connections/http-text.ts'
import type { FoundCluster } from '../../cluster/state/directory/location.ts'
import { clusterIdentity } from '../../cluster/state/pki/identities.ts'
import { withNodeAccess } from '../../cluster/network/rootless/node-tunnel.ts'
import type { Shell } from '../../cluster/host/shell.ts'
import { type ControlClient, connectControl } from '../../cluster/supervisor/control-client.ts'
import { processLogBytesMax } from '../../cluster/supervisor/log-files.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import type { Files } from '../../lib/platform/files.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { renderTable } from '../output/table.ts'
import { checkMachine, renderFindings } from './machine-checks.ts'

/** A source that fails yields a `.error` file instead, because reports matter most when things are broken. */
export interface ReportFile {
  readonly name: string
  readonly text: string
}

const timeoutMs = 5_000
const shareableFields = [
  'version',
  'name',
  'id',
  'createdAt',
  'skediaVersion',
  'shape',
  'basePort',
  'serviceCidr',
  'runtime',
  'network',
  'etcd',
  'kubernetesVersion',
  'isVersionNamed',
  'heartbeatIntervalMs',
  'electionTimeoutMs',
  'isRemoved',
  'featureGates',
  'membership',
  'processes',
] as const
const collections = [
  'api/v1/events',
  'api/v1/nodes',
  'api/v1/pods',
  'api/v1/services',
  'apis/apps/v1/daemonsets',
  'apis/apps/v1/deployments',
  'apis/apps/v1/statefulsets',
  'apis/batch/v1/jobs',
  'apis/coordination.k8s.io/v1/leases',
]

/** Works for running and stopped clusters. */
export async function collectReport(
  shell: Shell,
  platform: Platform,
  found: FoundCluster,
): Promise<readonly ReportFile[]> {
  const { logs } = clusterPaths(found.dir)
  const control = connectControl(platform, found)
  const live =
    control === undefined ? [] : await queryCluster(withNodeAccess(platform, found), found, control)
  const logNames = platform.files.exists(logs)
    ? platform.files.list(logs).filter((name) => /\.log(\.1)?$/.test(name))
    : []
  const stored = await Promise.all([
    attempt('machine.txt', async () => renderFindings(await checkMachine(shell, platform))),
    attempt('cluster.json', async () => JSON.stringify(shareable(found.cluster), undefined, 2)),
    ...logNames.map((name) => attempt(`logs/${name}`, async () => endOf(platform.files, `${logs}/${name}`))),
  ])
  const { token, backups } = found.cluster
  const secrets = [token, backups?.hook].flatMap((secret) => secret || [])
  return [...stored, ...live].map(({ name, text }) => ({
    name,
    text: secrets
      .reduce((rest, secret) => rest.replaceAll(secret, 'REDACTED'), text)
      .replace(/:\/\/[^\s/@"]+@/g, '://REDACTED@')
      .replace(/#token=\w+/g, '#token=REDACTED')
      .replace(/--token [\w.-]+/g, '--token REDACTED'),
  }))
}

/** An allowlist, so that a setting added later stays private until it is listed here. */
function shareable(cluster: ClusterFile): unknown {
  const { backups, registry, machine } = cluster
  const described = ({ number, role, address }: MachineRecord) => ({ number, role, address })
  return {
    ...Object.fromEntries(shareableFields.map((field) => [field, cluster[field]])),
    backups: backups && { everyMs: backups.everyMs, keep: backups.keep },
    machine: machine && described(machine),
    machines: registry?.machines.map(described),
  }
}

async function queryCluster(
  platform: Platform,
  { cluster, dir }: FoundCluster,
  control: ControlClient,
): Promise<readonly ReportFile[]> {
  const client = platform.network.httpClient({
    tls: clusterIdentity(platform.files, dir, 'admin'),
    connectTimeoutMs: timeoutMs,
  })
  const get = async (url: string, accept = '*/*') => {
    const { status, text } = await fetchText(platform, client, { url, headers: { accept }, timeoutMs })
    if (status !== 200) throw new Error(`GET ${url}: ${status} ${text}`)
    return text
  }
  // Served from the watch cache, which works without a quorum.
  const table = async (path: string) =>
    tableText(
      await get(
        `${endpointOf(cluster)}/${path}?resourceVersion=0`,
        'application/json;as=Table;v=v1;g=meta.k8s.io',
      ),
    )
  const files = await Promise.all([
    attempt('status.json', async () => JSON.stringify(await control.status(), undefined, 2)),
    ...cluster.processes.flatMap((spec) => [
      attempt(`processes/${spec.name}.json`, () => get(`${healthUrl(spec)}/status`)),
      attempt(`processes/${spec.name}.metrics`, () => get(`${healthUrl(spec)}/metrics`)),
    ]),
    ...collections.map((path) => attempt(`objects/${path.split('/').at(-1)}.txt`, () => table(path))),
  ])
  client.close()
  control.close()
  return files
}

interface Table {
  readonly columnDefinitions: readonly { readonly name: string }[]
  readonly rows?: readonly {
    readonly cells: readonly unknown[]
    readonly object?: { readonly metadata?: { readonly namespace?: string } }
  }[]
}

function tableText(json: string): string {
  const { columnDefinitions, rows }: Table = JSON.parse(json)
  return renderTable([
    ['Namespace', ...columnDefinitions.map(({ name }) => name)],
    ...(rows ?? []).map(({ cells, object }) => [object?.metadata?.namespace ?? '', ...cells.map(String)]),
  ])
}

function endOf(files: Files, path: string): string {
  const sizeBytes = files.stat(path)?.sizeBytes ?? 0
  const length = Math.min(sizeBytes, processLogBytesMax)
  return new TextDecoder().decode(files.readBytes(path, { position: sizeBytes - length, length }))
}

async function attempt(name: string, read: () => Promise<string>): Promise<ReportFile> {
  try {
    return { name, text: await read() }
  } catch (error) {
    return { name: `${name}.error`, text: `${messageOf(error)}\n` }
  }
}
