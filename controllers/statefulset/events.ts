/** The Events that report a StatefulSet's writes, in the words of Kubernetes. */
import { pods } from '../../lib/api/core/pod.ts'
import { isAlreadyExists, isConflict, isNotFound } from '../../lib/api/meta/status.ts'
import type { StatefulSet } from '../../lib/api/persisted.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import type { ControllerContext } from '../framework/controller.ts'

interface Write {
  readonly set: StatefulSet
  readonly verb: 'Create' | 'Update' | 'Delete'
  readonly pod: string
  /** Set if the write is to a claim of the pod. */
  readonly claim?: string
}

/** A write that only a stale cache asked for is not reported. @throws what must be retried */
export async function reported(
  context: ControllerContext,
  { set, verb, pod, claim }: Write,
  write: () => Promise<unknown>,
): Promise<void> {
  const recorder = context.recorder('statefulset-controller')
  const action = claim ? `${verb.toLowerCase()} Claim ${claim}` : verb.toLowerCase()
  const target = `Pod ${pod} in StatefulSet ${set.metadata.name}`
  try {
    await write()
    recorder.event(
      set,
      'Normal',
      `Successful${verb}`,
      `${action} ${target} ${claim ? 'success' : 'successful'}`,
    )
  } catch (error) {
    sometimes('statefulset: a stale cache repeats a creation', isAlreadyExists(error))
    // A cached pod with that name is usually not the set's, and holds up the higher ordinals too.
    if (isAlreadyExists(error) && !claim && context.informer(pods).get(set.metadata.namespace, pod))
      throw error
    if (verb === 'Create' ? isAlreadyExists(error) : isNotFound(error)) return
    const message = `${action} ${claim ? 'for ' : ''}${target} failed error: ${messageOf(error)}`
    if (!isConflict(error)) recorder.event(set, 'Warning', `Failed${verb}`, message)
    throw error
  }
}
