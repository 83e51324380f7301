/**
 * Plans the removal of another machine, whether or not it still runs, and a change of this one's address.
 * Pure.
 */
import type { MachineRecord } from '../../definition/cluster-file.ts'
import { machineOf } from '../../definition/machine-list.ts'
import type { Progress } from '../../directory/journal.ts'
import { once, waitFor } from '../step.ts'
import { type ChangeStep, type Facts, type Next } from './change-step.ts'
import { planPeerUrls, planRetire } from './member-plans.ts'
import { planDrain } from './node-plans.ts'

export function planMachineRemove(
  facts: Facts,
  { machine, isForced }: { readonly machine: MachineRecord; readonly isForced: boolean },
  progress: Progress,
): Next {
  const { number, address } = machine
  const node = `n${number}`
  const registered = machineOf(facts.cluster, node)
  const isUp = facts.reachable.includes(number)
  // The machine has joined again, and its member and node are new ones.
  if (registered && registered.sinceVersion !== machine.sinceVersion) return undefined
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
    // Their apiservers accept its certificates until they know.
    once<ChangeStep>(progress, { kind: 'send-registry', name: 'inform the other control-plane machines' }) ??
    // By the time its last report is stale, it has stopped its kubelet, which could register the node again.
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
