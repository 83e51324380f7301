/**
 * Derives perturbations from what a controller did in a fault-free run. Their ids appear in replay commands:
 *
 *     crash:2:create:secrets:1     also lose, conflict: step, verb, resource, nth such write in the step
 *     crash:2:create:secrets:1:tls also lose: the nth such write to the object of that name
 *     delay:2:pods                 also expire, skip: step, resource
 *     stale:4:3                    restart after step 4 with the view of step 3, before its first write
 *     stale:4:3:secrets:1          the same, before its nth deletion of that resource
 *     stale:4:3:secrets:1:custom   the same, but only the view of custom resources is old
 *
 * Crashes, stale views and skipped states follow Sieve (Sun et al., OSDI 2022).
 */
import { createHash } from 'node:crypto'
import {
  type ObservedWrite,
  type WriteFaultKind,
  writeVerbs,
} from '../../cluster/library/clients/fault-proxy.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { StateSnapshot } from './snapshot.ts'
import type { ControllerTestOptions, PerturbationKind, ScenarioStep } from './types.ts'

export const perturbationKinds: readonly PerturbationKind[] = [
  'crash',
  'lose',
  'conflict',
  'stale',
  'delay',
  'expire',
  'skip',
]

export type Perturbation = {
  readonly id: string
  readonly step: number
  /** The reference run suggests that this fault can do lasting harm, so it is tried early. */
  readonly isDangerous?: boolean
} & (
  | {
      readonly kind: WriteFaultKind
      readonly verb: string
      readonly resource: string
      readonly nth: number
      readonly name?: string
    }
  | { readonly kind: 'delay' | 'expire' | 'skip'; readonly resource: string }
  | {
      readonly kind: 'stale'
      readonly viewStep: number
      readonly isCustomOnly: boolean
      readonly deletion?: { readonly resource: string; readonly nth: number }
    }
)

/** What the controller did and saw during one step. */
export interface StepActivity {
  readonly writes: ObservedWrite[]
  readonly events: { readonly resource: string; readonly key: string; readonly resourceVersion?: string }[]
  /** The controller listed with `resourceVersion=0`, or streamed its first list. */
  acceptsStaleLists: boolean
  readonly snapshot: StateSnapshot
  readonly idsByUid: ReadonlyMap<unknown, string>
}

/** Faults that leave work half done come before those that only make the controller wait. */
const runOrder: readonly PerturbationKind[] = [
  'crash',
  'stale',
  'skip',
  'lose',
  'conflict',
  'expire',
  'delay',
]

export function planPerturbations(steps: readonly StepActivity[]): readonly Perturbation[] {
  const ids: string[] = []
  const canBeStale = steps.some(({ acceptsStaleLists }) => acceptsStaleLists)
  const created = new Set(
    steps.flatMap(({ writes }) =>
      writes.filter(({ verb }) => verb === 'create').map(({ resource }) => resource),
    ),
  )
  const counts = new Map<string, number>()
  const dangerous = new Set(canBeStale ? steps.flatMap((_, step) => viewsBeforeDeletions(steps, step)) : [])
  for (const [step, activity] of steps.entries()) {
    const { writes, events } = activity
    for (const [index, { verb, resource, canConflict }] of writes.entries()) {
      const following = writes[index + 1]
      const hasDependent = following && (verb === 'create' || following.resource !== resource)
      for (const kind of ['crash', 'lose', ...(canConflict ? ['conflict'] : [])]) {
        const prefix = `${kind}:${step}:${verb}:${resource}`
        counts.set(prefix, (counts.get(prefix) ?? 0) + 1)
        ids.push(`${prefix}:${counts.get(prefix)}`)
        if (kind === 'crash' && hasDependent) dangerous.add(`${prefix}:${counts.get(prefix)}`)
      }
    }
    if (step === 0) continue
    for (const { resource } of events) ids.push(`delay:${step}:${resource}`, `expire:${step}:${resource}`)
    const next = steps[step + 1]
    if (next === undefined) continue
    // A state can be missed only if the controller watches the resource and the next step changes it again.
    const changedNext = new Set(externalEvents(next).map(({ resource, key }) => `${resource} ${key}`))
    for (const { resource, key } of externalEvents(activity))
      if (!created.has(resource) && changedNext.has(`${resource} ${key}`))
        ids.push(`skip:${step}:${resource}`)
    if (canBeStale && writes.length > 0)
      ids.push(`stale:${step + 1}:${step}`, `stale:${steps.length - 1}:${step}`)
  }
  return [...new Set([...ids, ...dangerous])].map((id) => ({
    ...parsePerturbation(id, steps.length),
    isDangerous: dangerous.has(id),
  }))
}

/**
 * Plans stale views that show the controller each state that made it delete an object, once that object's
 * name is in use again. Consecutive deletions share the view from before the first of them. A conflict on
 * some other stale object can end a reconcile early, so one view is repeated with only the custom resources
 * out of date.
 */
function viewsBeforeDeletions(steps: readonly StepActivity[], viewStep: number): readonly string[] {
  const { writes = [], idsByUid } = steps[viewStep] ?? {}
  let view = `${viewStep}`
  let customView: string | undefined
  const views = writes.flatMap((write, index) => {
    const { resource, deletedUids } = write
    const previous = writes[index - 1]
    if (previous && (previous.deletedUids.length === 0 || previous.resource !== resource))
      view = `${viewStep}:${resource}:${deletionsOf(writes, resource).indexOf(write) + 1}`
    return deletedUids
      .map((uid) => {
        const step = steps.findIndex(
          ({ snapshot }, at) =>
            at >= viewStep &&
            snapshot.objects.some(({ id, createdIn }) => id === idsByUid?.get(uid) && createdIn >= viewStep),
        )
        if (step < 1) return undefined
        if (resource !== 'pods' && step > viewStep) customView ??= `stale:${step}:${view}:custom`
        return `stale:${step}:${view}`
      })
      .filter(isDefined)
  })
  return customView ? [...views, customView] : views
}

export function deletionsOf(writes: readonly ObservedWrite[], resource: string): readonly ObservedWrite[] {
  return writes.filter((write) => write.resource === resource && write.deletedUids.length > 0)
}

function externalEvents({ writes, events }: StepActivity): StepActivity['events'] {
  const own = new Set(writes.map(({ resourceVersion }) => resourceVersion))
  return events.filter(({ resourceVersion }) => !own.has(resourceVersion))
}

export interface RunPlan {
  /**
   * Each batch is one run with all perturbations of one kind. The most dangerous kind comes first. Most bugs
   * show in these runs.
   */
  readonly batches: readonly (readonly Perturbation[])[]
  /**
   * Faults in a batch can mask each other, so each fault is also tried as the only one in its step. Dangerous
   * faults come first.
   */
  readonly singles: readonly Perturbation[]
}

/**
 * Plans this shard's runs. A run's shard depends only on the run's name, so the shards agree on it even if
 * timing makes their plans differ.
 */
export function planRuns(
  perturbations: readonly Perturbation[],
  shard: ControllerTestOptions['shard'],
): RunPlan {
  const isOwn = (name: string): boolean =>
    !shard || createHash('sha256').update(name).digest().readUInt32BE() % shard.count === shard.index - 1
  const groups = new Map<string, Perturbation[]>()
  const isDeletion = ({ kind, isDangerous }: Perturbation): boolean =>
    kind === 'stale' && isDangerous === true
  const rankOf = (one: Perturbation): number => runOrder.indexOf(one.kind) - (isDeletion(one) ? 0.5 : 0)
  for (const one of perturbations.toSorted((a, b) => rankOf(a) - rankOf(b))) {
    const name =
      one.kind === 'skip' || showsOldSpec(one)
        ? one.id
        : isDeletion(one)
          ? 'stale deletion'
          : perturbationGroupOf(one)
    groups.set(name, [...(groups.get(name) ?? []), one])
  }
  const singles = [...groups.values()]
    .filter((group) => group.length > 1)
    .flatMap((group) => [...group.entries()])
    .sort(([a, first], [b, second]) => Number(!first.isDangerous) - Number(!second.isDangerous) || a - b)
  return {
    batches: [...groups].filter(([name]) => isOwn(name)).map(([, group]) => group),
    singles: singles.map(([, one]) => one).filter(({ id }) => isOwn(id)),
  }
}

/**
 * Puts one perturbation into each step of a run. They do not mask each other, because a step starts only
 * after the previous one has reached its expected state.
 */
export function packPerturbations(singles: readonly Perturbation[]): Perturbation[][] {
  const runs: Perturbation[][] = []
  for (const one of singles) {
    const run = runs.find((other) => other.every(({ step }) => step !== one.step))
    if (run) run.push(one)
    else runs.push([one])
  }
  return runs.map((run) => run.sort((a, b) => a.step - b.step))
}

/** Divides a batch into at most `count` runs of about equal size, without dividing a step. */
export function divide(batch: readonly Perturbation[], count: number): readonly (readonly Perturbation[])[] {
  const partOf = ({ step }: Perturbation): number => {
    const before = batch.filter((one) => one.step < step)
    const own = batch.filter((one) => one.step === step)
    return Math.floor((count * (before.length + own.length / 2)) / batch.length)
  }
  return [...new Set(batch.map(partOf))].map((part) => batch.filter((one) => partOf(one) === part))
}

/**
 * Whether the perturbation makes only the view of custom resources stale. Such a run is judged only by its
 * deletions, and has no other fault.
 */
export function showsOldSpec(one: Perturbation): boolean {
  return one.kind === 'stale' && one.isCustomOnly
}

export function perturbationGroupOf(one: Perturbation): string {
  return one.kind === 'delay' || one.kind === 'expire' ? `${one.kind} ${one.resource}` : one.kind
}

export function parsePerturbation(id: string, stepCount: number): Perturbation {
  const isCustomOnly = /^stale:.*:custom$/.test(id)
  const [kind, stepText = '', ...rest] = id.split(':').slice(0, isCustomOnly ? -1 : undefined)
  const [first = '', resource = '', nth = '', ...nameParts] = rest
  const step = Number(stepText)
  if (/^\d+$/.test(stepText) && step < stepCount - (kind === 'skip' ? 1 : 0)) {
    const name = nameParts.join(':')
    const isWrite = /^[1-9]\d*$/.test(nth) && writeVerbs.includes(first)
    const hasNth = rest.length === 3 && /^[1-9]\d*$/.test(nth)
    if (isWrite && (kind === 'crash' || kind === 'lose' || (kind === 'conflict' && hasNth)))
      return { id, kind, step, verb: first, resource, nth: Number(nth), ...(name && { name }) }
    if (rest.length === 1 && (kind === 'delay' || kind === 'expire' || kind === 'skip'))
      return { id, kind, step, resource: first }
    const deletion = hasNth ? { resource, nth: Number(nth) } : undefined
    if ((rest.length === 1 || deletion) && kind === 'stale' && Number(first) <= step)
      return { id, kind, step, viewStep: Number(first), deletion, isCustomOnly }
  }
  throw new TypeError(`"${id}" is not a perturbation of this scenario; copy one from a finding`)
}

export function describePerturbation(one: Perturbation, steps: readonly ScenarioStep[]): string {
  const step = steps[one.step]?.name
  const write =
    'verb' in one
      ? `"${one.verb} ${one.resource}${one.name ? ` ${one.name}` : ''}"${one.nth > 1 ? ` number ${one.nth}` : ''} in ${step}`
      : ''
  switch (one.kind) {
    case 'crash':
      return `the controller was killed right after ${write}, and restarted`
    case 'lose':
      return `${write} took effect, but the controller received a timeout`
    case 'conflict':
      return `${write} failed with a conflict`
    case 'delay':
      return `the watch on ${one.resource} lagged behind during ${step}`
    case 'expire':
      return `the watch on ${one.resource} missed the events of ${step} and expired (410 Gone)`
    case 'skip':
      return `the watch on ${one.resource} missed ${step} and ${steps[one.step + 1]?.name} and expired (410 Gone)`
    case 'stale':
      return `after ${step}, the controller restarted against an apiserver whose cache${one.isCustomOnly ? ' of custom resources' : ''} was still at ${steps[one.viewStep]?.name}${one.deletion ? `, just before "delete ${one.deletion.resource}"` : ''}`
  }
}
