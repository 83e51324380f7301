/** Checks each change in the log against the API's rules and the invariants of the component that made it. */
import { fieldOf, isArray, valueAt } from '../../../lib/api/meta/json.ts'
import { describeWrite, type ApiWrite } from '../../../lib/client/model/api-backend.ts'
import type { ObjectLog } from '../../../lib/client/model/object-log.ts'
import { accountOf } from '../../../controllers/accounts.ts'
import { apiRules } from './api-rules.ts'
import { invariants } from './catalog.ts'
import {
  authorOf,
  type ReadProblem,
  type SafetyRule,
  unless,
  ComponentView,
  changeTermOf,
  type SinceRestart,
} from './invariant.ts'
import { type DecisionStart, isIrreversible, isIrreversibleCall } from './irreversible.ts'
import type { Violate } from '../verdict.ts'

export interface InvariantMonitorOptions {
  readonly objects: ObjectLog
  /** Keys of `invariants`. */
  readonly components: readonly string[]
  readonly wallMs: () => number
  /** The time on the log's clock before which every change has reached every cache. */
  readonly horizonMs: () => number
  /** The decision that a write belongs to. */
  readonly decisionOf?: (write: ApiWrite) => DecisionStart | undefined
  readonly violate: Violate
}

/** The author of the writes of controllers that have no ServiceAccount. */
export const managerAuthor = 'controller-manager'

/**
 * These authors need no precondition. Their writes do no harm if they hit a newer object with the same name.
 */
const unconditionalAuthors = new Set(['user', 'namespace-controller', 'ttl-controller'])

/** The rule that applies to the writes of all components. */
const componentRule: SafetyRule = {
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

export function hasPrecondition(write: ApiWrite): boolean {
  return Boolean(preconditionOf(write, 'uid') ?? preconditionOf(write, 'resourceVersion'))
}

export function preconditionOf({ body, options }: ApiWrite, field: 'uid' | 'resourceVersion'): unknown {
  // A JSON patch states its precondition as a test.
  const test = isArray(body) ? body.find((each) => fieldOf(each, 'path') === `/metadata/${field}`) : undefined
  return (
    fieldOf(test, 'value') ?? valueAt(body, ['metadata', field]) ?? valueAt(options, ['preconditions', field])
  )
}

/** Checks every later change in the log. Returns a function to call with each write before it is sent. */
export function monitorInvariants(options: InvariantMonitorOptions): (write: ApiWrite) => void {
  const { objects, components, violate } = options
  const general = Object.entries({ ...apiRules, preconditions: [componentRule] })
  const byAuthor = new Map<string | undefined, readonly string[]>()
  for (const name of components) {
    const author = accountOf(name) ?? managerAuthor
    byAuthor.set(author, [...(byAuthor.get(author) ?? []), name])
  }
  const viewSince = (revision: number): ComponentView =>
    new ComponentView(objects, options.wallMs(), () =>
      Math.max(revision, objects.revisionAt(options.horizonMs())),
    )
  const decidedView = (writes: readonly ApiWrite[], subject: string): ComponentView => {
    const revisions = writes.map((write) => options.decisionOf?.(write)?.revision ?? 0)
    if (revisions.every((revision) => revision === 0))
      violate('decisions', `${subject}: ${writes[0]?.origin.author} did this outside any reconcile`)
    return viewSince(Math.min(...revisions))
  }
  objects.onChange((change) => {
    const subject = `at revision ${change.revision}, ${change.kind.kind} ${change.key}`
    const judge = (checker: string, rules: readonly SafetyRule[], view: ComponentView): void => {
      for (const { kind, check } of rules) {
        const problem = kind && kind.storagePath !== change.kind.storagePath ? undefined : check(change, view)
        if (problem) violate(checker, `${subject} ${problem}`, { revision: change.revision })
      }
    }
    const lagging = viewSince(0)
    for (const [checker, rules] of general) judge(checker, rules, lagging)
    const author = authorOf(change)
    const names = byAuthor.get(author) ?? []
    // A kubelet is exempt: it decides from its own containers, and deletes only pods that are terminating.
    const mustBeCurrent = names.length > 0 && author !== 'kubelet' && isIrreversible(change)
    // A leader's caches catch up when its term begins, so no state from before the term excuses any of its
    // writes.
    const view = mustBeCurrent
      ? decidedView(change.causes, `${subject} changed for good`)
      : viewSince(changeTermOf(change)?.startRevision ?? 0)
    for (const name of names) judge(name, invariants[name]?.safety ?? [], view)
  })
  return (write) => {
    if (!isIrreversibleCall(write)) return
    const method = valueAt(write.body, ['method'])
    const request = valueAt(write.body, ['request'])
    const view = decidedView([write], `${describeWrite(write)} calls ${method}`)
    for (const name of byAuthor.get(write.origin.author) ?? []) {
      const problem = invariants[name]?.checkCall?.(method, request, view)
      if (problem) violate(name, `the driver was asked to ${problem}`)
    }
  }
}

/** Describes something that one of the components has yet to do. */
export function findPendingWork(
  objects: ObjectLog,
  components: readonly string[],
  wallMs: number,
  sinceRestartMs: SinceRestart = () => Infinity,
): ReadProblem {
  for (const name of components) {
    const problem = invariants[name]?.findPendingWork?.(objects, wallMs, sinceRestartMs)
    if (problem !== undefined) return `${name}: ${problem}`
  }
  return undefined
}
