/** The store of a cluster that `skedia up` runs. Its supervisor injects the faults. */
import { CliError } from '../../lib/component/cli-error.ts'
import { clusterPaths, portOf, processesOfKind } from '../../cluster/definition/cluster-file.ts'
import { nameFlag } from '../../cluster/host/messages/hints.ts'
import type { FoundCluster } from '../../cluster/state/directory/location.ts'
import { clusterIdentity } from '../../cluster/state/pki/identities.ts'
import type { ClusterStatus, ProcessRow } from '../../cluster/supervisor/cluster-status.ts'
import { requireControl } from '../../cluster/supervisor/control-client.ts'
import { type Clock, sleep } from '../../lib/platform/clock.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { stretchMs } from '../../lib/platform/timeouts/slowdown.ts'
import { createEtcdClient, createStoreClient } from '../../store/client/index.ts'
import type { CheckSubject } from './subject.ts'
import { impairThrough } from '../../lib/faults/impairments/impairment.ts'

/** @throws CliError if the cluster is not running, or a member is already killed, paused or isolated */
export async function openRunningCluster(platform: Platform, found: FoundCluster): Promise<CheckSubject> {
  const { cluster, dir } = found
  const specs = processesOfKind(cluster, 'store')
  const { control, crashes } = await openWhole(platform, found, 'a check needs all members', ({ members }) =>
    members.map(({ role, ...row }) => ({
      ...row,
      problem: row.cut ? 'cut off' : (role === 'down' || role === 'paused') && role,
    })),
  )
  const tls = clusterIdentity(platform.files, dir, 'admin-store', 'store-ca')
  return {
    title: `cluster ${cluster.name}, members ${specs.map(({ name }) => name).join(' ')}`,
    members: specs.map(({ name }) => name),
    isShared: true,
    isCompacted: false,
    hasExactTerms: true,
    connect: (member) => {
      const endpoints = specs
        .filter(({ name }) => name === (member ?? name))
        .map((spec) => ({ host: spec.host, port: portOf(spec, 'client') }))
      return (member === undefined ? createStoreClient : createEtcdClient)(platform, { endpoints, tls })
    },
    act: (action, member) => control.act(action, member),
    impair: (impairment) => impairThrough(control, impairment),
    crashes,
    electionsDir: clusterPaths(dir).elections,
    logFileOf: (member) => `${clusterPaths(dir).logs}/${member}.log`,
    close: async () => control.close(),
  }
}

interface Row extends Pick<ProcessRow, 'name' | 'cut' | 'restarts'> {
  readonly problem: string | false
  /** The problem may end without a command, as it does shortly after another check's last fault. */
  readonly mayRecover?: boolean
}

const recoveryMs = 30_000
const pollMs = 100

/** Reads the rows until none has a problem, one has a problem that needs a command, or time runs out. */
export async function awaitRecovery(
  clock: Clock,
  read: () => Promise<readonly Row[]>,
): Promise<readonly Row[]> {
  const startMs = clock.monotonicMs()
  for (;;) {
    const rows = await read()
    const broken = rows.filter(({ problem }) => problem)
    const isWorthWaiting = broken.length > 0 && broken.every(({ mayRecover }) => mayRecover)
    const isLate = clock.monotonicMs() - startMs >= stretchMs(recoveryMs, clock.slowdown())
    if (!isWorthWaiting || isLate) return rows
    await sleep(clock, pollMs)
  }
}

/** Connects to the supervisor of the processes in `rowsOf`. @throws CliError if one of them has a problem */
export async function openWhole(
  platform: Platform,
  found: FoundCluster,
  message: string,
  rowsOf: (status: ClusterStatus) => readonly Row[],
) {
  const control = requireControl(platform, found)
  const before = await awaitRecovery(platform.clock, async () => rowsOf(await control.status()))
  const broken = before.filter(({ problem }) => problem)
  if (broken.length > 0) {
    control.close()
    throw new CliError({
      code: 'E_NOT_READY',
      message,
      found: broken.map(({ name, problem }) => `${name} is ${problem}`).join(', '),
      fixes: broken.map(({ name, cut, mayRecover }) => ({
        command: `skedia ${cut ? 'heal' : mayRecover ? 'logs' : 'start'} ${name}${nameFlag(found)}`,
      })),
    })
  }
  const crashes = async (): Promise<readonly string[]> =>
    (control.isAlive() ? rowsOf(await control.status()) : [])
      .filter(({ restarts }, index) => restarts !== before[index]?.restarts)
      .map(({ name }) => `${name} exited unexpectedly`)
  return { control, crashes, names: before.map(({ name }) => name) }
}
