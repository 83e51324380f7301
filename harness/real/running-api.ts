/** The control plane of a cluster that `skedia up` runs. Its supervisor injects the faults. */
import { type ComponentClient, createApiClient } from '../../lib/client/index.ts'
import { clusterPaths, portOf, processesOfKind } from '../../cluster/definition/cluster-file.ts'
import { openStoreOf } from '../../cluster/state/store/open-store.ts'
import type { ProgressOptions } from '../../lib/faults/progress/progress-probe.ts'
import { progressOptionsOf } from '../../cluster/observer/faults/probes.ts'
import type { FoundCluster } from '../../cluster/state/directory/location.ts'
import { clusterIdentity } from '../../cluster/state/pki/identities.ts'
import type { ControlClient } from '../../cluster/supervisor/control-client.ts'
import { lastLines } from '../../cluster/supervisor/log-files.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import type { StoreClient } from '../../store/client/index.ts'
import { faultedKinds } from './api-faults.ts'
import { openWhole } from './running-cluster.ts'

export interface ApiSubject {
  readonly title: string
  /** A client of the first apiserver, a client of the last, and one that fails over between all. */
  readonly clients: readonly ComponentClient[]
  readonly store: StoreClient
  readonly control: Pick<ControlClient, 'act' | 'status' | 'impair' | 'clear'>
  /** Whether the cluster has local machines, and can lose one. */
  readonly hasMachines: boolean
  readonly progressOptions: ProgressOptions
  /** A message for each process that exited unexpectedly. */
  crashes(): Promise<readonly string[]>
  readonly electionsDir: string
  logLines(): readonly string[]
  close(): Promise<void>
}

const logLinesMax = 20

/** @throws CliError if the cluster is not running, or a process of its control plane is not ready */
export async function openRunningApi(platform: Platform, found: FoundCluster): Promise<ApiSubject> {
  const { cluster, dir } = found
  const message = 'a check of the API needs the whole control plane'
  const { control, crashes, names } = await openWhole(platform, found, message, ({ processes }) =>
    processes
      .filter(({ kind }) => faultedKinds.includes(kind))
      .map((row) => ({
        ...row,
        problem: !row.ready && `${row.state}, and not ready`,
        mayRecover: !row.cut && ['starting', 'stalled'].includes(row.state),
      })),
  )
  const tls = clusterIdentity(platform.files, dir, 'admin')
  const urls = processesOfKind(cluster, 'apiserver').map(
    (spec) => `https://${spec.host}:${portOf(spec, 'secure')}`,
  )
  const clients = [urls.slice(0, 1), urls.slice(-1), urls].map((servers) =>
    createApiClient(platform, { servers, tls, userAgent: 'skedia-check' }),
  )
  const store = openStoreOf(platform, found)
  return {
    title: `the API of cluster ${cluster.name}, processes ${names.join(' ')}`,
    clients,
    store,
    control,
    hasMachines: cluster.shape.hasMachines === true && processesOfKind(cluster, 'store').length >= 3,
    progressOptions: progressOptionsOf(platform, found),
    crashes,
    electionsDir: clusterPaths(dir).elections,
    logLines: () =>
      names.flatMap((name) =>
        lastLines(platform.files, `${clusterPaths(dir).logs}/${name}.log`, logLinesMax).map(
          (line) => `${name} ${line}`,
        ),
      ),
    close: async () => {
      for (const client of [...clients, control]) client.close()
      await store.close()
    },
  }
}
