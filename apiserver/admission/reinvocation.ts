/**
 * Runs the mutating webhooks, or policies, of one plugin in order. When one of them changes the object the
 * chain has a second round, in which those run again that wish it (`reinvocationPolicy: IfNeeded`) and have
 * not seen the last change.
 * Source: k8s.io/apiserver pkg/admission/plugin/webhook/mutating/reinvocationcontext.go.
 */
import type { KubeObject } from '../../api/kind.ts'
import { deepEqual } from '../../api/meta/json.ts'
import type { Attributes } from './plugin.ts'

export interface Mutator {
  /** The same in both rounds. */
  readonly id: string
  readonly reinvocationPolicy: string | undefined
  /** Gives the very same object when it changes nothing, and undefined when it is not about this one. */
  readonly mutate: (object: KubeObject) => Promise<KubeObject | undefined>
}

/** What the first round leaves to the second. */
class Progress {
  /** Those that wish to be asked again and have not seen a change made since. */
  readonly due = new Set<string>()
  readonly asked = new Set<string>()
  last: KubeObject | undefined

  /** All that were asked and wish it are due again. */
  requireAll(): void {
    for (const id of this.asked) this.due.add(id)
    this.asked.clear()
  }
}

export async function mutateInTurn(
  pluginName: string,
  mutators: readonly Mutator[],
  { rounds }: Attributes,
  given: KubeObject,
): Promise<KubeObject> {
  if (mutators.length === 0) return given
  const before = rounds?.memory.get(pluginName)
  const isSecondRound = before instanceof Progress
  const progress = isSecondRound ? before : new Progress()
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
      rounds?.askForAnother()
    }
    if (reinvocationPolicy === 'IfNeeded') progress.asked.add(id)
  }
  progress.last = object
  return object
}
