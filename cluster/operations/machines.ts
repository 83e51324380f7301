/** Removes a machine from a cluster of several, whether or not it still runs. */
import { CliError } from '../messages/cli-error.ts'
import { ManagedCluster } from './managed-cluster.ts'
import { checkMemberChange } from './member-safety.ts'
import { removeFromStore } from './members.ts'
import { deleteNode, drainNode } from './nodes.ts'

/** `target` is the machine's address, or the name of its member or node. @throws CliError */
export async function removeMachine(
  managed: ManagedCluster,
  target: string,
  isForced: boolean,
): Promise<string> {
  const { cluster, supervisor } = managed
  const { remote } = supervisor
  const machine = cluster.registry?.machines.find(({ address, number }) =>
    [address, `m${number}`, `n${number}`].includes(target),
  )
  if (remote === undefined || machine === undefined)
    throw new CliError({
      code: 'E_NO_PROCESS',
      message: `the cluster has no machine ${target}`,
      fixes: [{ command: 'skedia machine list' }],
    })
  const { address, number } = machine
  if (number === cluster.machine?.number)
    throw new CliError({
      code: 'E_OPERATION',
      message: 'a machine cannot remove itself',
      found: 'run the command on another control-plane machine',
    })
  const hasMember = machine.role === 'control-plane' && cluster.etcd === undefined
  const isUp = remote.isReachable(machine)
  if (hasMember) checkMemberChange(await supervisor.status(), 'remove', `m${number}`)
  if (isUp && !isForced) await drainNode(managed, `n${number}`)
  if (hasMember) await removeFromStore(managed, `m${number}`)
  await managed.waitFor('the list of machines to be updated', async () => {
    await remote.changeRegistry((registry) => ({
      ...registry,
      version: registry.version + 1,
      machines: registry.machines.filter((one) => one.number !== number),
    }))
    return true
  })
  // By the time its last report is stale, it has stopped its kubelet, which could register the node again.
  await managed.waitFor(`${address} to leave`, async () => !remote.isReachable(machine))
  await deleteNode(managed, `n${number}`)
  return `removed machine ${address}`
}
