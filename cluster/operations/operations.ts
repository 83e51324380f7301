/** The operations that commands request through the control port. The supervisor loads them on first use. */
import { valueAt } from '../../api/meta/json.ts'
import { messageOf } from '../../platform/assert.ts'
import { CliError } from '../messages/cli-error.ts'
import type { MachineRole } from '../definition/cluster-file.ts'
import { removeMachine } from './machines.ts'
import { ManagedCluster } from './managed-cluster.ts'
import { addMember, removeMember, replaceManagedMember } from './members.ts'
import { addNode, removeNode } from './nodes.ts'
import { type OperationRequest, operationTimeoutMs } from './protocol.ts'
import { recoverStore } from './recovery.ts'

/** Returns one line that says what was done. */
type Operation = (managed: ManagedCluster, target: string, isForced: boolean) => Promise<string>

const operations = {
  'machine remove': removeMachine,
  'member add': addMember,
  'member remove': removeMember,
  'member replace': replaceManagedMember,
  'node add': addNode,
  'node remove': removeNode,
  recover: recoverStore,
} satisfies Record<OperationRequest['operation'], Operation>

/** With several machines, a member or node comes and goes with its machine. */
const acrossMachines: Record<string, Operation> = {
  'member add': () => Promise.reject(joinInstead('control-plane')),
  'node add': () => Promise.reject(joinInstead('worker')),
  'member remove': removeMachine,
  'node remove': removeMachine,
  'member replace': (managed, target) => {
    const { supervisor } = managed
    const owner = supervisor.remoteOwnerOf(target)
    if (!owner || !supervisor.remote) return replaceManagedMember(managed, target)
    return supervisor.remote.forward(
      owner,
      '/operate',
      { operation: 'member replace', target },
      operationTimeoutMs,
    )
  },
}

function joinInstead(role: MachineRole): CliError {
  return new CliError({
    code: 'E_OPERATION',
    message: 'this cluster grows by joining machines',
    fixes: [{ command: `skedia token --role ${role}`, why: 'print the command for the new machine' }],
  })
}

/** @throws CliError */
export async function runOperation(managed: ManagedCluster, request: unknown): Promise<string> {
  const name = String(valueAt(request, ['operation']))
  const available = managed.cluster.machine ? { ...operations, ...acrossMachines } : operations
  const operation = new Map<string, Operation>(Object.entries(available)).get(name)
  if (operation === undefined) throw new CliError({ code: 'E_USAGE', message: `unknown operation "${name}"` })
  const [target, isForced] = [String(valueAt(request, ['target'])), valueAt(request, ['force']) === true]
  try {
    const outcome = await managed.exclusively(`skedia ${name}`, () => operation(managed, target, isForced))
    managed.note(outcome)
    return outcome
  } catch (cause) {
    if (cause instanceof CliError) throw cause
    throw new CliError({
      code: 'E_OPERATION',
      message: `skedia ${name} failed`,
      found: messageOf(cause),
      fixes: [{ command: 'skedia status' }],
      cause,
    })
  }
}
