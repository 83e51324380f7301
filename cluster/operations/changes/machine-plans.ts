/** Plans the changes that concern a whole machine, joined or local. Pure. */
import { type MachineRecord, processNumberOf } from '../../definition/cluster-file.ts'
import { machineOf } from '../../definition/machine-list.ts'
import type { JournalProgress } from '../../state/directory/journal.ts'
import { apiserversUnknownTo } from '../../supervisor/machine-status.ts'
import { once, waitFor } from '../step.ts'
import { type ChangeStep, type Facts, type Next, planReady, planRestarts, processOf } from './change-step.ts'
import { planMemberAdd, planMemberRemove, planPeerUrls, planRetire } from './member-plans.ts'
import { planDrain, planNetwork, planNodeAdd, planNodeRemove } from './node-plans.ts'

/** Removes a joined machine, whether or not it still runs. */
export function planMachineRemove(
  facts: Facts,
  { machine, isForced }: { readonly machine: MachineRecord; readonly isForced: boolean },
  progress: JournalProgress,
): Next {
  const { number, address } = machine
  const node = `n${number}`
  const registered = machineOf(facts.cluster, node)
  const isUp = facts.reachable.includes(number)
  // If the machine has joined again, its member and node are new ones, and must not be removed.
  if (registered && registered.sinceVersion !== machine.sinceVersion) return undefined
  // A machine that counts as lost is not drained. So give its first heartbeat time to arrive after the
  // supervisor has started.
  if (!isUp && facts.awaitsHeartbeats) return waitFor(`a heartbeat of ${address}, if it still runs`)
  if (registered)
    return (
      (isUp && !isForced ? planDrain(progress, node) : undefined) ??
      (machine.role === 'control-plane' ? planRetire(facts, `m${number}`) : undefined) ?? {
        kind: 'unregister',
        name: `drop ${address} from the list of machines`,
        machine,
      }
    )
  return (
    // The other machines' apiservers accept the removed machine's certificates until they get the registry.
    once<ChangeStep>(progress, { kind: 'send-registry', name: 'inform the other control-plane machines' }) ??
    // Wait until the machine's report is stale, which shows that its kubelet has stopped. A running kubelet
    // could register the node again.
    (isUp ? waitFor(`${address} to leave`) : undefined) ??
    once<ChangeStep>(progress, {
      kind: 'delete-node',
      name: `delete the node ${node}`,
      node: machine.nodeName ?? node,
    })
  )
}

export function planAddressChange(facts: Facts): Next {
  const { machine } = facts.cluster
  if (machine && machineOf(facts.cluster, `n${machine.number}`)?.address !== machine.address)
    return { kind: 'register', name: `register the address ${machine.address}`, machine }
  return planPeerUrls(facts)
}

/**
 * Plans `member add` on local machines. Adding the member to `cluster.json` also defines the other processes
 * of its machine.
 */
export function planLocalMachineAdd(
  facts: Facts,
  member: { readonly name: string; readonly aside: string },
  progress: JournalProgress,
): Next {
  const number = processNumberOf(member.name)
  return (
    (processOf(facts, member.name) && planNetwork(progress, `n${number}`)) ??
    planMemberAdd(facts, member) ??
    planReady(facts, `a${number}`) ??
    planReady(facts, `c${number}`) ??
    planReady(facts, `s${number}`) ??
    planNodeAdd(facts, `n${number}`, progress) ??
    planApiClients(facts, progress)
  )
}

/** `node remove` of a local control-plane machine, which first becomes a worker. */
export function planLocalMachineRemove(
  facts: Facts,
  node: { readonly name: string; readonly isForced: boolean; readonly aside: string },
  progress: JournalProgress,
): Next {
  return (
    (node.isForced ? undefined : planDrain(progress, node.name)) ??
    planMemberRemove(facts, { name: `m${processNumberOf(node.name)}`, aside: node.aside }, progress) ??
    planNodeRemove(facts, node, progress) ??
    planApiClients(facts, progress)
  )
}

/**
 * Restarts the API clients whose flags lack an apiserver, because a client fails over only between the
 * apiservers in its flags.
 */
export function planApiClients(facts: Facts, progress: JournalProgress): Next {
  const outdated = facts.processes.filter(
    ({ view, isCut }) =>
      !isCut &&
      (apiserversUnknownTo(facts.cluster, view).length > 0 ||
        progress.completed.includes(`restart ${view.name}`)),
  )
  return planRestarts(
    facts,
    progress,
    outdated.map(({ view }) => view.name),
  )
}
