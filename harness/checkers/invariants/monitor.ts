/** Checks each change in the log against the API's rules and the invariants of the component that made it. */
import { valueAt } from '../../../lib/api/meta/json.ts'
import type { Write } from '../../../lib/client/model/api-backend.ts'
import type { ObjectChange, ObjectLog } from '../../../lib/client/model/object-log.ts'
import { accountOf } from '../../../controllers/accounts.ts'
import { apiRules } from './api-rules.ts'
import { invariants } from './catalog.ts'
import { type Problem, type Rule, unless, View } from './invariant.ts'

export interface MonitorOptions {
  readonly objects: ObjectLog
  /** Keys of `invariants`. */
  readonly components: readonly string[]
  readonly wallMs: () => number
  /** The time on the log's clock before which every change has reached every cache. */
  readonly horizonMs: () => number
  readonly violate: (checker: string, message: string) => void
}

/** The author of the writes of controllers that have no ServiceAccount. */
export const managerAuthor = 'controller-manager'

/** These writes are harmless to an object that has replaced the intended one. */
const unconditionalAuthors = new Set(['user', 'namespace-controller', 'ttl-controller'])

/** What holds for the writes of all components. */
const componentRule: Rule = {
  kind: undefined,
  check: ({ before, after, causes }) => {
    const [write] = causes
    if (!before || !write || causes.some(({ origin }) => unconditionalAuthors.has(origin.author)))
      return undefined
    const observed = Number(valueAt(after, ['status', 'observedGeneration']) ?? 0)
    return (
      unless(
        causes.some(hasPrecondition),
        `was changed by ${write.origin.author} without a uid or resourceVersion, so the write could hit a successor`,
      ) ??
      unless(
        observed <= (after?.metadata.generation ?? Infinity),
        'has observed a generation that does not exist',
      )
    )
  },
}

export function hasPrecondition(write: Write): boolean {
  return Boolean(preconditionOf(write, 'uid') ?? preconditionOf(write, 'resourceVersion'))
}

export function preconditionOf({ body, options }: Write, field: 'uid' | 'resourceVersion'): unknown {
  return valueAt(body, ['metadata', field]) ?? valueAt(options, ['preconditions', field])
}

export function monitorInvariants(options: MonitorOptions): void {
  const { objects, components, violate } = options
  const general = Object.entries({ ...apiRules, preconditions: [componentRule] })
  const byAuthor = new Map<string, [string, readonly Rule[]][]>()
  for (const name of components) {
    const author = accountOf(name) ?? managerAuthor
    byAuthor.set(author, [...(byAuthor.get(author) ?? []), [name, invariants[name]?.safety ?? []]])
  }
  objects.onChange((change) => {
    const view = new View(objects, options.wallMs(), () => objects.revisionAt(options.horizonMs()))
    for (const [checker, rules] of [...general, ...(byAuthor.get(authorOf(change) ?? '') ?? [])]) {
      for (const { kind, check } of rules) {
        const problem = kind && kind.storagePath !== change.kind.storagePath ? undefined : check(change, view)
        if (problem)
          violate(checker, `at revision ${change.revision}, ${change.kind.kind} ${change.key} ${problem}`)
      }
    }
  })
}

/** Undefined if the requests that can have made the change come from different leaders or components. */
function authorOf({ causes }: ObjectChange): string | undefined {
  const [first] = causes
  const isClear = causes.every(
    ({ origin }) => origin.author === first?.origin.author && origin.term === first.origin.term,
  )
  return isClear ? first?.origin.author : undefined
}

/** Describes something that one of the components has yet to do. */
export function findWork(objects: ObjectLog, components: readonly string[], wallMs: number): Problem {
  for (const name of components) {
    const problem = invariants[name]?.findWork?.(objects, wallMs)
    if (problem !== undefined) return `${name}: ${problem}`
  }
  return undefined
}
