/** Plans the addition and removal of nodes on a single machine. Pure. */
import { processNumberOf, numbersOfKind } from '../../definition/cluster-file.ts'
import type { JournalProgress } from '../../state/directory/journal.ts'
import { once } from '../step.ts'
import { type ChangeStep, type Facts, type Next, planReady, planRestarts, processOf } from './change-step.ts'

const drainTimeoutMs = 120_000

export function planNodeAdd(facts: Facts, node: string, progress: JournalProgress): Next {
  const numbers = numbersOfKind(facts.cluster, 'proxy')
  if (processOf(facts, node) === undefined)
    return {
      kind: 'define',
      name: `add ${node} to cluster.json`,
      changes: { nodeNumbers: [...numbers, processNumberOf(node)] },
    }
  return (
    planNetwork(progress, node) ??
    planReady(facts, node) ??
    planReady(facts, `p${processNumberOf(node)}`) ??
    once<ChangeStep>(progress, { kind: 'await-node', name: `see the node ${node} Ready`, node }) ??
    planForwarderRestart(facts, progress)
  )
}

/** The node's directory stays, because it can hold the data of volumes. */
export function planNodeRemove(
  facts: Facts,
  { name: node, isForced }: { readonly name: string; readonly isForced: boolean },
  progress: JournalProgress,
): Next {
  const kubelet = processOf(facts, node)
  if (kubelet === undefined) return planForwarderRestart(facts, progress)
  const clean = { kind: 'clean-node', name: `stop the node ${node} and its pods`, node } as const
  const nodeNumbers = numbersOfKind(facts.cluster, 'proxy').filter(
    (number) => number !== processNumberOf(node),
  )
  const drained = isForced ? undefined : planDrain(progress, node)
  // A restart of the cluster starts the node again, so the step is repeated while the kubelet runs.
  if (drained || !['stopped', 'down'].includes(kubelet.view.phase) || once(progress, clean))
    return drained ?? clean
  return { kind: 'define', name: `drop ${node} from cluster.json`, changes: { nodeNumbers } }
}

export function planNetwork(progress: JournalProgress, node: string): Next {
  return once<ChangeStep>(progress, { kind: 'create-network', name: `create the network of ${node}` })
}

export function planDrain(progress: JournalProgress, node: string): Next {
  if (progress.isCommitted) return undefined
  return once<ChangeStep>(progress, {
    kind: 'drain',
    name: `drain ${node}`,
    node,
    isPreparation: true,
    timeoutMs: drainTimeoutMs,
  })
}

/**
 * Restarts the forwarder f1 unless it uses the kubeconfig of a proxy that still exists. It needs those
 * credentials to forward NodePorts.
 */
function planForwarderRestart(facts: Facts, progress: JournalProgress): Next {
  const proxies = numbersOfKind(facts.cluster, 'proxy')
  const args = processOf(facts, 'f1')?.view.args?.join() ?? ''
  const isCurrent = proxies.some((number) => args.includes(`/p${number}.kubeconfig`))
  const isDue = facts.cluster.network !== undefined && proxies.length > 0 && !isCurrent
  return isDue || progress.completed.includes('restart f1')
    ? planRestarts(facts, progress, ['f1'])
    : undefined
}
