/** What keeps a node from running a new pod, or from cleaning up, in the form that `skedia status` shows. */
import type { Node } from '../../lib/api/persisted.ts'
import { FilesError } from '../../lib/platform/files.ts'
import { quoted } from '../../lib/platform/encoding/shell-words.ts'
import type { PressureState } from '../eviction/eviction-manager.ts'
import type { WorkerContext } from '../pods/worker-context.ts'

export interface NodeProblem {
  readonly code: string
  readonly severity: 'error' | 'warning'
  readonly message: string
  readonly fixes: readonly { readonly command: string; readonly why?: string }[]
}

export interface NodeFindings {
  readonly pressures: readonly PressureState[]
  /** The failures of pods that are the node's fault. */
  readonly podFailures: readonly string[]
  /** What has kept the scheduler away from the Node for a while. */
  readonly obstacle: string | undefined
}

const automaticTaints = /^node\.kubernetes\.io\/(not-ready|unreachable|network-unavailable|\w+-pressure)$/

/**
 * Returns why the scheduler avoids the Node. It ignores causes that a user has chosen, such as a cordon.
 * Pure.
 */
export function obstacleOf(node: Node | undefined): string | undefined {
  if (node === undefined) return 'it is not registered'
  const taint = node.spec.taints?.find(({ key }) => automaticTaints.test(key))
  return taint && `it has the taint ${taint.key}`
}

/**
 * Returns the error if the kubelet's disk refuses writes. The probe is a chown that changes nothing, and so
 * needs no free space.
 */
export function diskFailureOf({ platform, config, isSimulated }: WorkerContext): string | undefined {
  try {
    if (!isSimulated) platform.files.chown(`${config.rootDir}/.`, -1, -1)
    return undefined
  } catch (error) {
    const isBroken = error instanceof FilesError && (error.code === 'EROFS' || error.code === 'EIO')
    return isBroken ? `${config.rootDir} is on a read-only file system` : undefined
  }
}

export function nodeProblems(
  { cleanups, config, host }: WorkerContext,
  findings: NodeFindings,
): readonly NodeProblem[] {
  const { nodeName, rootDir } = config
  const describe = [{ command: `kubectl describe node ${nodeName}` }]
  const unavailable = (cause: string, fixes: NodeProblem['fixes'] = describe): NodeProblem => ({
    code: 'node-unavailable',
    severity: 'error',
    message: `${nodeName} takes no new pods: ${cause}`,
    fixes,
  })
  const remedies = {
    memory: 'free -h',
    pids: 'ps -eLf',
    'ephemeral-storage': `df -h ${quoted(rootDir)}`,
    inodes: `df -i ${quoted(rootDir)}`,
  }
  // Suggest a restart, because a new kubelet does not remember past pressure. The kubelet's process has the
  // name of its root directory.
  const process = rootDir.slice(rootDir.lastIndexOf('/') + 1)
  const restart = [
    { command: `skedia kill ${process}`, why: 'only to end the wait; its pods keep running' },
    { command: `skedia start ${process}` },
  ]
  const pressures = findings.pressures.map(({ pressure, resource, endsInMs }) =>
    endsInMs === undefined
      ? unavailable(`it is short of ${resource} (${pressure}Pressure), and evicts pods`, [
          { command: remedies[resource] },
        ])
      : unavailable(
          `it was short of ${resource}, and its ${pressure}Pressure ends in ${Math.ceil(endsInMs / 1000)} s`,
          restart,
        ),
  )
  const cause = host.network.problem() ?? (pressures.length === 0 ? findings.obstacle : undefined)
  const warning = (code: string, [message]: readonly string[], command: string): readonly NodeProblem[] =>
    message === undefined ? [] : [{ code, severity: 'warning', message, fixes: [{ command }] }]
  return [
    ...pressures,
    ...(cause === undefined ? [] : [unavailable(cause)]),
    ...warning('pod-setup-failed', findings.podFailures, 'kubectl get events --all-namespaces'),
    ...warning('cleanup-failed', cleanups.failures(), `skedia logs ${process}`),
  ]
}
