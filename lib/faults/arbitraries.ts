/**
 * fast-check arbitraries for fault schedules. Each schedule first picks its own mix of kinds and triggers, so
 * that no kind dominates (swarm testing: Groce et al., ISSTA 2012).
 */
import * as fc from 'fast-check'
import { trusted } from '../api/meta/json.ts'
import { isPowerLoss, isTargetedKind, takes } from './active/active-fault.ts'
import { parseTarget, widened } from './active/fault-target.ts'
import { applicationRoles } from './application-roles.ts'
import {
  type Fault,
  type FaultEffect,
  type FaultKind,
  faultKinds,
  fieldsOfKind,
  isAppliedBy,
  type FaultParameter,
  type ProcessOrRole,
  type Schedule,
  type Trigger,
  type UntimedFault,
} from './fault.ts'
import { JoinableIterator } from './joinable-iterator.ts'

export interface ScheduleOptions {
  /** The faults that the cluster supports. A kind that is listed twice is twice as likely. */
  readonly kinds: readonly FaultKind[]
  /** Names of the store's members. */
  readonly members: readonly string[]
  readonly apiservers?: readonly string[]
  /** Further processes, by name or role. */
  readonly others?: readonly ProcessOrRole[]
  /** Default none: all faults are timed. */
  readonly triggers?: readonly Trigger[]
  /** Faults begin in [startMs, endMs), and timed ones are over by `endMs`. */
  readonly startMs: number
  readonly endMs: number
  /** The minimum length before shrinking. Default 1. */
  readonly countMin?: number
  /** Default 12. */
  readonly countMax?: number
  /** The durations to choose from. */
  readonly durationsMs?: readonly number[]
}

/** From less than a heartbeat to many election timeouts. */
const defaultDurationsMs = [5, 30, 150, 400, 700, 1200, 2500]

/** Kinds that apply to any process. The others apply only to store members. */
const generalKinds: readonly FaultKind[] = [
  'kill',
  'stop',
  'pause',
  'isolate',
  'cut',
  'clog',
  'drop',
  'delay',
  'reset',
  'late-timers',
]

/** Schedules of `countMin` to `countMax` faults. They shrink to fewer faults first, then to shorter ones. */
export function schedules(options: ScheduleOptions): fc.Arbitrary<Schedule> {
  const { kinds, triggers = [], countMin = 1, countMax = 12, startMs, endMs } = options
  if (kinds.length === 0) throw new RangeError('cannot generate schedules: name at least one kind of fault')
  if (!(startMs < endMs))
    throw new RangeError(`cannot generate schedules: startMs ${startMs} must be less than endMs ${endMs}`)
  const mixes = fc.record({
    kinds: fc.subarray([...kinds], { minLength: 1 }),
    triggers: fc.subarray([...triggers]),
  })
  const lists = mixes.chain((mix) =>
    fc.array(singleFaults({ ...options, ...mix }), { minLength: countMin, maxLength: countMax, size: 'max' }),
  )
  return shrinkable(lists.map((faults) => faults.toSorted((a, b) => a.atMs - b.atMs)))
}

/** The other kinds need real containers or disks, so a user must ask for them. */
const defaultKinds: readonly FaultKind[] = ['kill', 'power-off', 'pause', 'isolate', 'partition']
/** The timeouts of an application are unknown, so a fault can be brief or last almost the whole time. */
const durationShares = [0.1, 0.3, 0.6, 0.9]

/** Schedules for the `targets` of a running cluster. @throws RangeError */
export function targetedSchedules(options: {
  readonly targets: readonly string[]
  readonly kinds?: readonly FaultKind[] | undefined
  readonly timeMs: number
  readonly countMax: number
}): fc.Arbitrary<Schedule> {
  const { targets, timeMs, countMax } = options
  if (!Array.isArray(targets) || targets.length === 0 || targets.some((one) => typeof one !== 'string'))
    throw new RangeError("targets must be a list of names, such as ['pod/db-0', 'n2']")
  for (const [name, value] of Object.entries({ timeMs, countMax }))
    if (!Number.isInteger(value) || value < 1) throw new RangeError(`${name} must be a positive whole number`)
  const targetsFor = (kind: string) => targets.filter((name) => suits(kind, name))
  const suitable = Object.keys(faultKinds).filter((kind) => targetsFor(kind).length > 0)
  const kinds = options.kinds ?? defaultKinds.filter((kind) => suitable.includes(kind))
  const unfit = kinds.find((kind) => !suitable.includes(kind === 'split' ? 'partition' : kind))
  if (unfit !== undefined || kinds.length === 0)
    throw new RangeError(`the kinds for these targets are ${suitable.join(', ')}; found ${unfit ?? 'none'}`)
  const untimed = fc.oneof(
    ...kinds.map((kind) =>
      simultaneousFaults(kind, targetsFor(kind === 'split' ? 'partition' : kind), countMax),
    ),
  )
  const timed = fc
    .tuple(untimed, fc.constantFrom(...durationShares), fc.nat(100))
    .map(([faults, share, percent]) => {
      const durationMs = Math.ceil(share * timeMs)
      const atMs = Math.floor(((timeMs - durationMs) * percent) / 100)
      // Half of the killed pods restart at once. A primary that is back before the failover, but without its
      // data, can make its replicas discard theirs.
      const restartsAtOnce = ({ kind, target }: UntimedFault): boolean =>
        kind === 'kill' && suits('delete', target) && percent % 2 === 0
      return faults.map(
        (fault): Fault => ({ ...fault, atMs, durationMs: restartsAtOnce(fault) ? 0 : durationMs }),
      )
    })
  const lists = fc.array(timed, { minLength: 1, maxLength: countMax, size: 'max' })
  const sorted = lists.map((groups) =>
    groups
      .flat()
      .slice(0, countMax)
      .sort((a, b) => a.atMs - b.atMs),
  )
  // A run without faults is inconclusive, so it must not replace a real counterexample.
  return shrinkable(sorted).filter((schedule) => schedule.length > 0)
}

/** A role such as `primary` stands for a pod. */
function suits(kind: string, name: string): boolean {
  if (/^(deployment|statefulset|daemonset)\//.test(name)) return kind === 'restart'
  const isRole = applicationRoles.some((role) => role === name)
  const target = widened(parseTarget(isRole ? `pod/${name}` : name))
  if (kind === 'delete') return target.kind === 'pod'
  if (kind === 'drain') return target.kind === 'node' || isRole
  return isAppliedBy('real-pods', { kind }) && takes(isTargetedKind(kind) ? kind : 'partition', target)
}

/**
 * Replication hides the crash of a minority, so two of three generated crashes hit a majority or all targets.
 */
function simultaneousFaults(
  kind: FaultKind,
  targets: readonly string[],
  countMax: number,
): fc.Arbitrary<readonly UntimedFault[]> {
  const half = Math.floor(targets.length / 2)
  const some = (minLength: number, maxLength = minLength) =>
    fc.shuffledSubarray([...targets], { minLength, maxLength })
  const minorities = some(1, Math.max(1, half))
  if (isAppliedBy('application', { kind }))
    return fc.constantFrom(...targets).map((target) => [trusted<UntimedFault>({ kind, target })])
  if (!isTargetedKind(kind))
    return minorities.map(([target = '', ...others]) => [
      { kind: 'split', target, with: others, from: ['rest'] },
    ])
  // Do not change how a single target is drawn. Users pin seeds, and the change would alter their schedules.
  const groups =
    kind === 'kill' || isPowerLoss(kind)
      ? fc.oneof(...[1, half + 1, targets.length].map((count) => some(Math.min(count, countMax))))
      : minorities.map((names) => names.slice(0, 1))
  const effects =
    kind === 'isolate' ? fc.constant({ kind, direction: 'both' } as const) : effectsOf(kind, { members: [] })
  return fc.tuple(effects, groups).map(([effect, names]) => names.map((target) => ({ ...effect, target })))
}

/** Generates the schedules of `source`, and shrinks them in the same way as `schedules` does. */
export function shrinkable(source: fc.Arbitrary<Schedule>): fc.Arbitrary<Schedule> {
  return new ScheduleArbitrary(source)
}

/** Single faults, each kind as likely as any other. */
export function singleFaults(options: ScheduleOptions): fc.Arbitrary<Fault> {
  const { kinds, triggers = [], startMs, endMs, durationsMs = defaultDurationsMs } = options
  return fc.constantFrom(...kinds).chain((kind) => {
    const timed = fc
      .tuple(
        effectsOf(kind, options),
        targetsOf(kind, options),
        fc.integer({ min: startMs, max: endMs - 1 }),
        fc.constantFrom(...durationsMs),
      )
      .map(
        ([effect, target, atMs, ms]): Fault => ({
          ...effect,
          target,
          atMs,
          durationMs: Math.min(ms, endMs - atMs),
        }),
      )
      .map((fault) => withTwoEnds(fault, options.members))
    const fitting = triggers.filter((when) => when !== 'api-write' || generalKinds.includes(kind))
    if (fitting.length === 0 || kind === 'stale-apiserver') return timed
    const triggered = fc
      .tuple(timed, fc.constantFrom(...fitting), fc.nat(3))
      .map(([fault, when, die]): Fault => ({ ...fault, when, target: die === 0 ? fault.target : 'trigger' }))
    return fc.oneof(timed, triggered)
  })
}

/**
 * Gives a link fault two different ends. It maps the drawn value instead of drawing again, which would change
 * the rest of each seed's schedule.
 */
function withTwoEnds(fault: Fault, members: readonly string[]): Fault {
  if (!('to' in fault) || fault.to !== fault.target) return fault
  if (fault.to === 'leader') return { ...fault, to: 'follower' }
  const next = members[(members.indexOf(fault.to) + 1) % members.length]
  return { ...fault, to: next ?? fault.to }
}

function targetsOf(
  kind: FaultKind,
  { members, apiservers = [], others = [] }: ScheduleOptions,
): fc.Arbitrary<ProcessOrRole> {
  if (kind === 'stale-apiserver') return fc.constantFrom(...apiservers)
  const everyMember = [
    'power-cut',
    'kill',
    'drop',
    'delay',
    'duplicate',
    'reorder',
    'slow-disk',
    'late-timers',
  ].includes(kind)
  const roles = ['leader', 'leader', everyMember ? 'members' : 'leader', 'follower']
  const inStore = fc.oneof(fc.constantFrom(...roles), fc.constantFrom(...members))
  const above = generalKinds.includes(kind) ? [...apiservers, ...others] : []
  return above.length === 0 ? inStore : fc.oneof(inStore, { arbitrary: fc.constantFrom(...above), weight: 2 })
}

function effectsOf(
  kind: FaultKind,
  { members, apiservers = [] }: Pick<ScheduleOptions, 'members' | 'apiservers'>,
): fc.Arbitrary<FaultEffect> {
  const valuesOf = (name: string, { samples }: FaultParameter<unknown>): fc.Arbitrary<unknown> => {
    // The values of `size` and `to` depend on the cluster.
    if (name === 'size') return fc.integer({ min: 1, max: Math.max(1, Math.floor(members.length / 2)) })
    return fc.constantFrom(...samples, ...(name === 'to' ? [...members, ...apiservers] : []))
  }
  const fields = Object.entries(fieldsOfKind(kind)).map(([name, parameter]) =>
    valuesOf(name, parameter).map((value) => [name, value]),
  )
  return fc.tuple(...fields).map((entries) => trusted<FaultEffect>({ kind, ...Object.fromEntries(entries) }))
}

/**
 * Each shrinking step costs a full cluster run, and `fc.array` would spend hundreds on the parameters of
 * irrelevant faults. This first removes halves, quarters and so on down to single faults (delta debugging:
 * Zeller and Hildebrandt, 2002).
 */
class ScheduleArbitrary extends fc.Arbitrary<Schedule> {
  readonly #source: fc.Arbitrary<Schedule>

  constructor(source: fc.Arbitrary<Schedule>) {
    super()
    this.#source = source
  }

  /**
   * Generates without fast-check's bias towards extreme values, which would crowd the faults at both ends of
   * the run.
   */
  generate(random: fc.Random): fc.Value<Schedule> {
    return new fc.Value(this.#source.generate(random, undefined).value, undefined)
  }

  canShrinkWithoutContext(value: unknown): value is Schedule {
    return Array.isArray(value)
  }

  shrink(schedule: Schedule): IteratorObject<fc.Value<Schedule>> {
    return new JoinableIterator(simplerSchedules(schedule)).map((simpler) => new fc.Value(simpler, undefined))
  }
}

/**
 * Yields the empty list, then the list without each half, without each quarter, and so on down to single
 * items.
 */
export function* shorterLists<T>(list: readonly T[]): Generator<readonly T[]> {
  for (let length = list.length; length >= 1; length = Math.floor(length / 2)) {
    for (let end = list.length; end >= length; end -= length) yield list.toSpliced(end - length, length)
  }
}

export function* simplerSchedules(schedule: Schedule): Generator<Schedule> {
  yield* shorterLists(schedule)
  for (const [index, fault] of schedule.entries()) {
    if (fault.durationMs > 100)
      yield schedule.with(index, { ...fault, durationMs: Math.ceil(fault.durationMs / 4) })
  }
}
