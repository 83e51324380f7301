/** The steps of a test as its user writes them, and their defaults. See docs/reference/test-app.md. */
import { isPowerLoss } from '../../../lib/faults/active/active-fault.ts'
import { applicationRoleOf } from '../../../lib/faults/application-roles.ts'
import { type Fault, type FaultEffect, isAppliedBy, type Schedule } from '../../../lib/faults/fault.ts'
import { trusted } from '../../../lib/api/meta/json.ts'
import { warnOfUnknownOptions } from '../../../lib/platform/node/warnings.ts'
import type { StepLimits, StepsRecord } from '../../checkers/steps/step-record.ts'
import { requireRunnable } from '../application/fault-log.ts'
import { workloadsOfTarget } from './app-targets.ts'
import type { Disruption } from './disruptions.ts'
import type { ReleaseContent } from './installation.ts'
import type { CheckedSite } from './settling.ts'
import { workloadsAt } from './workloads.ts'

/** A planned disruption or another fault. The other faults last 15 s, unless `durationMs` is set. */
export type TestStep = (
  | Disruption
  | (Exclude<FaultEffect, { kind: Disruption['kind'] }> & {
      readonly target: string
      readonly durationMs?: number
    })
  | { readonly kind: 'isolate'; readonly target: string; readonly durationMs?: number }
) & { readonly expect?: Partial<StepLimits> }

/** Each step begins when the application has settled after the one before. */
export interface StepPlan {
  /** By default the workloads restart. With several replicas, a pod is deleted and a node drained too. */
  readonly steps?: readonly TestStep[] | undefined
  /** How often to run the list. Default 1. */
  readonly repeat?: number | undefined
  /** The limits of every step that does not set its own. */
  readonly expect?: Partial<StepLimits> | undefined
  /** The quiet time before each step. Default 0. The first step always waits for at least 3,000 ms. */
  readonly gapMs?: number | undefined
  /** The delay before the proxies see a change of the application's endpoints. Default 1,000. */
  readonly endpointLagMs?: number | undefined
  /** Receives a line of text when a step begins, and another with its result. */
  readonly onProgress?: ((text: string) => void) | undefined
}

export interface PlannedStep {
  /** Such as `delete primary`. */
  readonly label: string
  readonly faults: Schedule
  /** What each upgrade installs. This content may have Secrets, so the saved faults leave it out. */
  readonly upgrades: ReadonlyMap<Fault, ReleaseContent>
  readonly limits: StepLimits
}

const defaultDurationMs = 15_000
const defaultStepTimeMs = 300_000
/** Long enough for a database's planned switchover, but too short for its failover after a crash. */
const defaultOutageMs = 10_000
const limitNames = ['lostWrites', 'failedRequests', 'outageMs', 'stepTimeMs'] as const

/** Stands in for a role's node, while a fault is validated. */
const placeholderNode = 'node/n1'

/** Whether the schedule has a planned disruption, or targets a role. Only a test in steps supports those. */
export function needsSteps(schedule: Schedule): boolean {
  return schedule.some(
    (fault) => isAppliedBy('application', { kind: fault?.kind }) || targetsIn(fault).some(applicationRoleOf),
  )
}

/**
 * Validates a plan and expands it into steps. A timed schedule becomes a single step.
 * @throws RangeError before anything has happened to the application
 */
export async function plannedSteps(
  site: CheckedSite,
  plan: StepPlan | Schedule,
  clients: StepsRecord['clients'],
): Promise<{ readonly steps: readonly PlannedStep[]; readonly notes: readonly string[] }> {
  if (isSchedule(plan)) {
    await requireTargets(site, plan)
    return {
      steps: [{ label: 'the schedule', ...withoutContent(plan), limits: stepLimitsOf(clients, plan, {}) }],
      notes: [],
    }
  }
  warnOfUnknownOptions('test', plan, ['steps', 'repeat', 'expect', 'gapMs', 'endpointLagMs', 'onProgress'])
  const { repeat = 1, gapMs = 0, endpointLagMs = 0 } = plan
  if (!Number.isInteger(repeat) || repeat < 1)
    throw new RangeError(`repeat must be a positive whole number, found ${repeat}`)
  if (!isNonNegative(gapMs) || !isNonNegative(endpointLagMs))
    throw new RangeError('gapMs and endpointLagMs must not be negative')
  const { steps, notes } = plan.steps ? { steps: plan.steps, notes: [] } : await defaultSteps(site)
  if (!Array.isArray(steps) || steps.length === 0)
    throw new RangeError('steps must be a list with at least one step')
  const round = steps.map(({ expect, ...step }: TestStep): PlannedStep => {
    const durationMs = isAppliedBy('application', step) ? 0 : defaultDurationMs
    const direction = step.kind === 'isolate' ? { direction: 'both' } : {}
    const defaults = { target: 'all', durationMs, ...direction }
    const faults = [trusted<Fault>({ ...defaults, ...step, atMs: 0 })]
    const label =
      'target' in step ? `${step.kind === 'split' ? 'partition' : step.kind} ${step.target}` : step.kind
    return {
      label,
      ...withoutContent(faults),
      limits: stepLimitsOf(clients, faults, { ...plan.expect, ...expect }),
    }
  })
  await requireTargets(
    site,
    round.flatMap(({ faults }) => faults),
  )
  return { steps: Array.from({ length: repeat }, () => round).flat(), notes }
}

export function isSchedule(plan: StepPlan | Schedule): plan is Schedule {
  return Array.isArray(plan)
}

/** Requests may fail during a crash or a partition, so by default only planned disruptions limit failures. */
export function stepLimitsOf(
  clients: StepsRecord['clients'],
  faults: Schedule,
  given: Partial<StepLimits>,
): StepLimits {
  warnOfUnknownOptions('expect', given, limitNames)
  const isPlanned = faults.every((fault) => isAppliedBy('application', fault))
  const allowsFailures = given.failedRequests !== undefined || given.outageMs !== undefined
  const mustNotFail = isPlanned && clients === 'http' && !allowsFailures
  const limits: StepLimits = {
    lostWrites: given.lostWrites ?? 0,
    failedRequests: given.failedRequests ?? (mustNotFail ? 0 : 'any'),
    outageMs: given.outageMs ?? (isPlanned ? defaultOutageMs : 'any'),
    stepTimeMs: given.stepTimeMs ?? defaultStepTimeMs,
  }
  for (const name of limitNames) {
    const value = limits[name]
    const isValid = value === 'any' ? name !== 'stepTimeMs' : Number.isFinite(value) && value >= 0
    if (!isValid) throw new RangeError(`expect.${name} must be a number that is not negative, found ${value}`)
  }
  return limits
}

function withoutContent(schedule: Schedule): Pick<PlannedStep, 'faults' | 'upgrades'> {
  const upgrades = new Map<Fault, ReleaseContent>()
  const faults = schedule.map((written): Fault => {
    if (written.kind !== 'upgrade') return written
    const { kind, target, atMs, durationMs, ...content } = written
    const fault = { kind, target, atMs, durationMs }
    upgrades.set(
      fault,
      warnOfUnknownOptions<ReleaseContent>('upgrade', trusted(content), [
        'chart',
        'values',
        'set',
        'manifests',
      ]),
    )
    return fault
  })
  return { faults, upgrades }
}

async function defaultSteps(
  site: CheckedSite,
): Promise<{ steps: readonly TestStep[]; notes: readonly string[] }> {
  const workloads = (await workloadsAt(site)).filter(({ isSelected }) => isSelected)
  const target = site.primary === undefined ? 'any' : 'primary'
  const restart: readonly TestStep[] = workloads.length > 0 ? [{ kind: 'restart', target: 'all' }] : []
  const isSingleReplica = workloads.length > 0 && workloads.every(({ wantedCount }) => wantedCount < 2)
  if (isSingleReplica && site.primary === undefined)
    return {
      steps: restart,
      notes: ['No pod was deleted or evicted, because no workload has a second replica.'],
    }
  const isDrainable = workloads.length === 0 || workloads.some(({ name }) => !name.startsWith('daemonset/'))
  const drain: readonly TestStep[] = isDrainable ? [{ kind: 'drain', target }] : []
  return { steps: [{ kind: 'delete', target }, ...restart, ...drain], notes: [] }
}

async function requireTargets(site: CheckedSite, faults: Schedule): Promise<void> {
  for (const fault of faults) {
    const roles = targetsIn(fault).map(applicationRoleOf)
    const role = roles.find((one) => one === 'primary' || one === 'secondary')
    if (role && site.primary === undefined)
      throw new RangeError(`the target ${role} needs the option primary of deploy`)
    const isComplete =
      typeof fault?.target === 'string' && isNonNegative(fault.atMs) && isNonNegative(fault.durationMs)
    if (!isComplete)
      throw new RangeError(`cannot run ${JSON.stringify(fault)}: it needs a target, atMs and durationMs`)
    if (fault.kind === 'restart') await workloadsOfTarget(site, fault.target)
  }
  const clusterFaults = faults.filter((fault) => !isAppliedBy('application', fault))
  await requireRunnable(site.cluster, clusterFaults.map(withoutRoles))
}

/** False for NaN and for a missing number too. */
function isNonNegative(value: number): boolean {
  return value >= 0
}

/** The cluster cannot resolve a role, so it validates the fault with a placeholder pod or node. */
function withoutRoles(fault: Fault): Fault {
  const named = (target: string): string => {
    const role = applicationRoleOf(target)
    if (isPowerLoss(fault.kind) && (role || target.startsWith('pod/'))) return placeholderNode
    if (role === undefined) return target
    const isPodOfRole = target === role
    return isPodOfRole ? `pod/${role}` : placeholderNode
  }
  const renamed = { ...fault, target: named(fault.target) }
  return renamed.kind === 'split'
    ? { ...renamed, with: renamed.with?.map(named), from: renamed.from?.map(named) }
    : renamed
}

function targetsIn(fault: Fault): readonly string[] {
  return fault?.kind === 'split' ? [fault.target, fault.with, fault.from].flat() : [fault?.target]
}
