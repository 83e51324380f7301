/** The operations that commands request through the control port. The supervisor loads them on first use. */
import { valueAt } from '../../api/meta/json.ts'
import { messageOf } from '../../platform/assert.ts'
import { CliError } from '../cli-error.ts'
import { ManagedCluster } from './managed-cluster.ts'
import { addMember, removeMember, replaceManagedMember } from './members.ts'
import { addNode, removeNode } from './nodes.ts'
import { recoverStore } from './recovery.ts'

export interface OperationRequest {
  readonly operation: keyof typeof operations
  readonly target?: string | undefined
  readonly force?: boolean | undefined
}

/** Returns one line that says what was done. */
type Operation = (managed: ManagedCluster, target: string, isForced: boolean) => Promise<string>

const operations = {
  'member add': addMember,
  'member remove': removeMember,
  'member replace': replaceManagedMember,
  'node add': addNode,
  'node remove': removeNode,
  recover: recoverStore,
} satisfies Record<string, Operation>

/** @throws CliError */
export async function runOperation(managed: ManagedCluster, request: unknown): Promise<string> {
  const name = String(valueAt(request, ['operation']))
  const operation = new Map<string, Operation>(Object.entries(operations)).get(name)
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
