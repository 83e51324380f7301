/**
 * Every change of every API object, as the store applies it, and the rules that hold for objects of all
 * kinds.
 */
import { trusted } from '../../../api/meta/json.ts'
import type { ApiObject } from '../../../client/index.ts'
import type { Replicas } from '../oracles/replicas.ts'
import type { Simulation } from '../simulation.ts'

const root = '/registry/'
const text = new TextDecoder()

export interface ObjectChange<T> {
  /** Such as `pods/default/web`. */
  readonly key: string
  readonly revision: number
  readonly before: T | undefined
  readonly after: T | undefined
}

export class ObjectLog {
  readonly #simulation: Simulation
  readonly #objects = new Map<string, ApiObject>()
  readonly #uids = new Set<string>()
  readonly #listeners: ((change: ObjectChange<ApiObject>) => void)[] = []

  constructor(simulation: Simulation, replicas: Replicas) {
    this.#simulation = simulation
    replicas.onChange((kv, isDeleted) => {
      const path = text.decode(kv.key)
      // The apiserver also stores a few values that are not objects.
      const value = text.decode(kv.value)
      if (!path.startsWith(root) || !(isDeleted || value.includes('"metadata"'))) return
      const key = path.slice(root.length)
      const after = isDeleted ? undefined : trusted<ApiObject>(JSON.parse(value))
      this.#record({ key, revision: kv.modRevision, before: this.#objects.get(key), after })
    })
  }

  /** `T` must be the kind that is stored below `prefix`. */
  onChange<T extends ApiObject>(prefix: string, listener: (change: ObjectChange<T>) => void): void {
    this.#listeners.push((change) => {
      if (change.key.startsWith(prefix)) listener(trusted(change))
    })
  }

  /** What is stored below `prefix` now. */
  list<T extends ApiObject>(prefix: string): readonly T[] {
    return [...this.#objects]
      .filter(([key]) => key.startsWith(prefix))
      .map(([, object]) => trusted<T>(object))
  }

  #record(change: ObjectChange<ApiObject>): void {
    const { key, before, after } = change
    if (after) this.#objects.set(key, after)
    else this.#objects.delete(key)
    const problem = after && (before ? updateProblem(before, after) : this.#creationProblem(after))
    if (problem)
      this.#simulation.violate('object identity', `${key} ${problem} at revision ${change.revision}`)
    for (const listener of this.#listeners) listener(change)
  }

  #creationProblem({ metadata: { uid } }: ApiObject): string | undefined {
    if (uid === undefined) return undefined
    if (this.#uids.has(uid)) return 'was created with the uid of an earlier object'
    this.#uids.add(uid)
    return undefined
  }
}

function updateProblem({ metadata: before }: ApiObject, { metadata: after }: ApiObject): string | undefined {
  if (before.uid !== after.uid) return 'changed its uid'
  if (before.creationTimestamp !== after.creationTimestamp) return 'changed its creationTimestamp'
  if ((after.generation ?? 0) < (before.generation ?? 0)) return 'went back to an earlier generation'
  return before.deletionTimestamp && !after.deletionTimestamp ? 'lost its deletionTimestamp' : undefined
}
