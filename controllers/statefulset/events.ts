/** The Events that report a StatefulSet's writes, in the words of Kubernetes. */
import { isAlreadyExists, isConflict, isNotFound } from '../../lib/api/meta/status.ts'
import type { StatefulSet } from '../../lib/api/persisted.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import type { ReconcileContext } from '../framework/controller.ts'

interface Write {
  readonly set: StatefulSet
  readonly verb: 'Create' | 'Update' | 'Delete'
  readonly pod: string
  /** Set if the write is to a claim of the pod. */
  readonly claim?: string
}

/** Runs a write and records an Event, unless the write has lost a race. @throws what must be retried */
export async function reported(
  context: ReconcileContext,
  { set, verb, pod, claim }: Write,
  write: () => Promise<unknown>,
): Promise<void> {
  const recorder = context.recorder('statefulset-controller')
  const action = claim ? `${verb.toLowerCase()} Claim ${claim}` : verb.toLowerCase()
  const target = `Pod ${pod} in StatefulSet ${set.metadata.name}`
  try {
    // A deletion returns false if the pod was already gone.
    if ((await write()) === false) return
    recorder.event(
      set,
      'Normal',
      `Successful${verb}`,
      `${action} ${target} ${claim ? 'success' : 'successful'}`,
    )
  } catch (error) {
    if (verb !== 'Create' && isNotFound(error)) return
    const message = `${action} ${claim ? 'for ' : ''}${target} failed error: ${messageOf(error)}`
    if (!isConflict(error) && !isAlreadyExists(error))
      recorder.event(set, 'Warning', `Failed${verb}`, message)
    throw error
  }
}
