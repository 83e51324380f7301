/** Finds the failed machines and injected faults that an operation could only wait for. Pure. */
import { CliError, type Fix } from '../../lib/component/cli-error.ts'
import { describeRow, kindOfRow, remedyFor } from '../../lib/faults/active/commands.ts'
import { describeProcess, parseTarget, processesOf, widened } from '../../lib/faults/active/fault-target.ts'
import { hasHarm } from '../../lib/faults/fault.ts'
import { remedyOf } from '../../lib/faults/targets.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { ClusterFile } from '../definition/cluster-file.ts'
import { machineOf } from '../definition/machine-list.ts'
import { processLayoutOf } from '../definition/machines.ts'
import type { ClusterStatus } from '../supervisor/cluster-status.ts'
import { componentReplicasOf } from '../supervisor/roles.ts'

export interface OperationObstacle {
  /** The processes that are stopped or cut off. */
  readonly processes: readonly string[]
  /**
   * False if the fault belongs to a single process, so that a replacement of that process would not be
   * affected.
   */
  readonly isShared: boolean
  readonly found: string
  readonly fix: Fix
}

/**
 * Derives the obstacles from the cluster's status alone, because the status covers joined machines and a
 * supervisor of any release can provide it.
 */
export function obstaclesIn(cluster: ClusterFile, status: ClusterStatus): readonly OperationObstacle[] {
  const layout = processLayoutOf(cluster)
  const injected = (status.faults ?? [])
    .filter((row) => hasHarm(kindOfRow(row), 'power-loss', 'freeze', 'partition'))
    .map((row) => ({
      processes: (row.groups?.flat() ?? [row.target]).flatMap((name) =>
        processesOf(layout, widened(parseTarget(name, layout))),
      ),
      found: describeRow(row),
      fix: { command: `skedia ${remedyFor(row)} ${row.target}` },
    }))
  const unreachable = (status.machines ?? [])
    .filter(({ state }) => state === 'unreachable')
    .map(({ address, processes = [] }) => ({
      processes,
      found: `machine ${address} is unreachable`,
      fix: lostMachineFix(address),
    }))
  const shared = [...injected, ...unreachable].filter(({ processes }) => processes.length > 0)
  const single = componentReplicasOf(status)
    .map((replica) => {
      const { name, state } = replica
      const remedy = remedyOf(replica)
      if (remedy === undefined || shared.some(({ processes }) => processes.includes(name))) return undefined
      const place = !layout.processes.includes(name) && { why: `on ${machineOf(cluster, name)?.address}` }
      const found = `${describeProcess(name)} is ${remedy === 'heal' ? 'cut off' : state}`
      return {
        processes: [name],
        isShared: false,
        found,
        fix: { command: `skedia ${remedy} ${name}`, ...place },
      }
    })
    .filter(isDefined)
  return [...shared.map((one) => ({ ...one, isShared: true })), ...single]
}

/** The advice for a joined machine that is down. No command on another host can bring that machine back. */
export function lostMachineFix(address: string): Fix {
  return { command: 'skedia status', why: `on ${address}, once it runs and is connected` }
}

export function affecting(
  obstacles: readonly OperationObstacle[],
  names: readonly string[],
): readonly OperationObstacle[] {
  return obstacles.filter(({ processes }) => processes.some((name) => names.includes(name)))
}

/** @throws CliError unless the list is empty */
export function requireNoObstacle(message: string, obstacles: readonly OperationObstacle[]): void {
  if (obstacles.length === 0) return
  const found = obstacles.map((one) => one.found).join('; ')
  throw new CliError({ code: 'E_OPERATION', message, found, fixes: obstacles.map(({ fix }) => fix) })
}
