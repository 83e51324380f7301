/** Selects the target of `skedia check` and the faults that it supports on this machine. */

import { CliError, type Fix } from '../../lib/component/cli-error.ts'
import { processesOfKind } from '../../cluster/definition/cluster-file.ts'
import { nameFlag } from '../../cluster/host/messages/hints.ts'
import { type FoundCluster, findCluster } from '../../cluster/state/directory/location.ts'
import { hasProgram } from '../../lib/platform/host/programs.ts'
import { busyPorts } from '../../cluster/host/ports.ts'
import type { Shell } from '../../cluster/host/shell.ts'
import { version } from '../../cluster/version.ts'
import {
  apiFamilies,
  type CheckPlan,
  diskFamilies,
  type FaultFamily,
  faultFamilies,
  openRunningCluster,
  portsPerMember,
  runCheck,
  type CheckSubject,
  startOwnMembers,
} from '../../harness/real/index.ts'
import type { Run } from '../../harness/report/index.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { loopDiskObstacle, tryLoopDisk } from '../../lib/platform/host/loop-disk.ts'
import { createOwnedDirectory } from '../../lib/platform/node/owned-directories.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { preservingRecords } from '../../lib/trace/records.ts'
import { type ClusterFlags } from '../commands/cluster-flags.ts'

export interface CheckTargetFlags extends ClusterFlags {
  readonly target: 'cluster' | 'api' | 'skedia' | 'etcd'
  readonly faults?: readonly FaultFamily[]
  readonly members?: number
  readonly basePort?: number
  readonly namespaces: boolean
}

interface CheckTarget {
  readonly families: readonly FaultFamily[]
  /** The flags that select this target, each with a leading space. */
  readonly flagsText: string
  /** @throws CliError */
  open(): Promise<OpenTarget>
}

interface OpenTarget {
  readonly title: string
  run(plan: CheckPlan): Promise<Run>
  close(): Promise<void>
}

/** The reason why each unsupported fault is unavailable. */
type Obstacles = Partial<Record<FaultFamily, string | false>>

export const defaultCheckPort = 23_790

/** Starts nothing yet. @throws CliError */
export function chooseTarget(shell: Shell, platform: Platform, flags: CheckTargetFlags): CheckTarget {
  return flags.target === 'cluster' || flags.target === 'api'
    ? runningCluster(shell, platform, flags)
    : ownMembers(shell, platform, flags, flags.target)
}

function runningCluster(shell: Shell, platform: Platform, flags: CheckTargetFlags): CheckTarget {
  if (flags.members !== undefined || flags.basePort !== undefined || !flags.namespaces)
    refuse('--members, --base-port and --no-namespaces require --target skedia or --target etcd', {
      command: 'skedia check --target skedia',
    })
  const found = findCluster(shell, platform.files, flags)
  if (found.cluster.machine)
    refuse('this cluster spans several machines', { command: 'skedia check --target skedia' })
  if (flags.target === 'api') return runningApi(platform, found, flags)
  if (found.cluster.etcd)
    refuse('this cluster uses an external etcd, into which Skedia injects no faults', {
      command: 'skedia check --target etcd',
      why: 'check a temporary etcd instead',
    })
  const obstacles = diskObstacles('--target skedia, which gives each member a small disk')
  return {
    families: chooseFamilies(flags, processesOfKind(found.cluster, 'store').length, obstacles),
    flagsText: nameFlag(found),
    open: async () => storeTarget(platform, await openRunningCluster(platform, found)),
  }
}

function runningApi(platform: Platform, found: FoundCluster, flags: CheckTargetFlags): CheckTarget {
  const storeOnly = faultFamilies.filter((family) => !apiFamilies.some((each) => each === family))
  const obstacles = Object.fromEntries(storeOnly.map((family) => [family, 'it affects only store members']))
  const isOlder = found.cluster.skediaVersion !== version && 'the cluster runs another release'
  const hasNoSpare = processesOfKind(found.cluster, 'store').length < 3 && 'it needs three store members'
  const chosen = chooseFamilies(flags, Infinity, {
    ...obstacles,
    partition: isOlder,
    'slow-disk': isOlder || hasNoSpare,
  })
  return {
    families: apiFamilies.filter((family) => chosen.includes(family)),
    flagsText: `${nameFlag(found)} --target api`,
    open: async () => {
      // These modules are loaded on demand, because they import the whole catalog of API kinds.
      const { openRunningApi } = await import('../../harness/real/running-api.ts')
      const { runApiCheck } = await import('../../harness/real/api-check.ts')
      const subject = await openRunningApi(platform, found)
      return {
        title: subject.title,
        run: (plan) =>
          preservingRecords(platform.files, subject.electionsDir, () => runApiCheck(platform, subject, plan)),
        close: () => subject.close(),
      }
    },
  }
}

function storeTarget(platform: Platform, subject: CheckSubject): OpenTarget {
  return {
    title: subject.title,
    run: (plan) =>
      preservingRecords(platform.files, subject.electionsDir, () => runCheck(platform, subject, plan)),
    close: () => subject.close(),
  }
}

function ownMembers(
  shell: Shell,
  platform: Platform,
  flags: CheckTargetFlags,
  program: 'skedia' | 'etcd',
): CheckTarget {
  const { members: count = 3, basePort = defaultCheckPort } = flags
  const has = (name: string): boolean => hasProgram(platform.files, shell.env, name)
  if (flags.name !== undefined || flags.dir !== undefined)
    refuse(`--name and --dir choose a running cluster, but --target ${program} starts new members`)
  if (program === 'etcd' && !has('etcd'))
    refuse('there is no etcd on the PATH', { command: 'apt-get install etcd-server' })
  const hasNamespaces = flags.namespaces && shell.uid === 0 && ['ip', 'nft', 'nsenter'].every(has)
  const noFaultPort = program === 'etcd' && 'etcd has no fault port'
  const families = chooseFamilies(flags, count, {
    partition:
      !hasNamespaces &&
      noFaultPort &&
      'with etcd it needs network namespaces, which require root, ip, nft and nsenter',
    delay: noFaultPort,
    clock: noFaultPort,
    'slow-disk': noFaultPort,
    ...diskObstacles(loopDiskObstacle(platform.files, shell)),
  })
  const open = async (): Promise<OpenTarget> => {
    const ports = Array.from({ length: count * portsPerMember }, (_, index) => ({
      name: 'check',
      port: basePort + index,
    }))
    const [busy] = hasNamespaces ? [] : await busyPorts(platform, ports)
    const message = `cannot start ${program} members for the check`
    const again = `skedia check --target ${program}`
    if (busy)
      throw new CliError({
        code: 'E_PORT_IN_USE',
        message,
        found: `port ${busy.port} is in use`,
        fixes: [{ command: `${again} --base-port ${basePort + 100}` }],
      })
    if (families.some((family) => diskFamilies.includes(family))) await requireDisks(platform)
    try {
      return storeTarget(
        platform,
        await startOwnMembers(platform, { shell, program, count, basePort, hasNamespaces, families }),
      )
    } catch (cause) {
      const fixes = hasNamespaces ? [{ command: `${again} --no-namespaces`, why: 'without namespaces' }] : []
      throw new CliError({ code: 'E_NETWORK_SETUP', message, found: messageOf(cause), fixes, cause })
    }
  }
  return {
    families,
    flagsText: ` --target ${program} --members ${count}${flags.namespaces ? '' : ' --no-namespaces'}`,
    open,
  }
}

async function requireDisks(platform: Platform): Promise<void> {
  const directory = createOwnedDirectory('disk')
  const missing = await tryLoopDisk(platform, directory).finally(() => platform.files.removeTree(directory))
  if (missing) refuse(`the faults of disks are unavailable: they need ${missing}`)
}

function diskObstacles(missing: string | undefined): Obstacles {
  return missing ? Object.fromEntries(diskFamilies.map((family) => [family, `it needs ${missing}`])) : {}
}

/** The requested faults. The default is all supported ones that mount no file system. */
function chooseFamilies(
  { faults }: CheckTargetFlags,
  members: number,
  given: Obstacles,
): readonly FaultFamily[] {
  const alone = 'a single member has no peers'
  const obstacles: Obstacles = members > 1 ? given : { ...given, partition: alone, delay: alone }
  const possible = faultFamilies.filter((family) => !obstacles[family])
  const impossible = faults?.find((family) => obstacles[family])
  if (impossible)
    refuse(
      `the fault ${impossible} is unavailable: ${obstacles[impossible]}; available: ${possible.join(',')}`,
    )
  return faults ?? possible.filter((family) => !diskFamilies.includes(family))
}

function refuse(found: string, fix: Fix = { command: 'skedia check --help', why: 'list the flags' }): never {
  throw new CliError({ code: 'E_USAGE', message: 'cannot start the check', found, fixes: [fix] })
}
