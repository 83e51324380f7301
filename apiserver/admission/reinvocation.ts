/**
 * Runs a plugin's mutating webhooks or policies in order. If one modifies the object, the chain runs a second
 * round. That round reinvokes a mutator only if it has `reinvocationPolicy: IfNeeded` and the object changed
 * after its first call.
 * Source: k8s.io/apiserver pkg/admission/plugin/webhook/mutating/reinvocationcontext.go.
 */
import type { KubeObject } from '../../lib/api/kind.ts'
import { deepEqual } from '../../lib/api/meta/json.ts'
import type { Attributes } from './plugin.ts'

export interface Mutator {
  /** Stable across rounds. */
  readonly id: string
  readonly reinvocationPolicy: string | undefined
  /** Returns the same reference if nothing changed, or undefined if the mutator does not match. */
  readonly mutate: (object: KubeObject) => Promise<KubeObject | undefined>
}

/** State carried from the first round to the second. */
class ReinvocationState {
  /** The IDs of the mutators to reinvoke. */
  readonly due = new Set<string>()
  readonly invoked = new Set<string>()
  last: KubeObject | undefined

  /** Marks every IfNeeded mutator called so far for reinvocation. */
  requireAll(): void {
    for (const id of this.invoked) this.due.add(id)
    this.invoked.clear()
  }
}

export async function runMutators(
  pluginName: string,
  mutators: readonly Mutator[],
  { rounds }: Attributes,
  given: KubeObject,
): Promise<KubeObject> {
  if (mutators.length === 0) return given
  const before = rounds?.memory.get(pluginName)
  const isSecondRound = before instanceof ReinvocationState
  const progress = isSecondRound ? before : new ReinvocationState()
  rounds?.memory.set(pluginName, progress)
  if (isSecondRound && !deepEqual(given, progress.last)) progress.requireAll()
  let object = given
  for (const { id, reinvocationPolicy, mutate } of mutators) {
    if (isSecondRound && !progress.due.has(id)) continue
    const next = await mutate(object)
    if (next === undefined) continue
    if (next !== object) {
      object = next
      progress.requireAll()
      rounds?.requestReinvocation()
    }
    if (reinvocationPolicy === 'IfNeeded') progress.invoked.add(id)
  }
  progress.last = object
  return object
}
