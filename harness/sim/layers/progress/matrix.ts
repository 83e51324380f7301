/**
 * The failures that the `progress` layer injects into the control plane: one failure, two in a row, an
 * outage, or a failure under traffic.
 */
import { isOfKind } from '../../../../lib/faults/active/fault-target.ts'
import type { FaultEffect, ProcessOrRole, Schedule, UntimedFault } from '../../../../lib/faults/fault.ts'
import { singleFailures } from '../../../../lib/faults/matrix.ts'
import { defined } from '../../../../lib/platform/assert.ts'
import { pick, type Random } from '../../../../lib/platform/random.ts'
import { isSimulated } from '../../faults/sim-target.ts'

export interface MatrixRow {
  readonly family: 'single' | 'overlapping' | 'rolling' | 'outage' | 'traffic'
  readonly traffic?: Traffic
  readonly scheduleOf: (atMs: number, random: Random) => Schedule
}

/**
 * Continuous traffic during a failure: the probe never pauses, and its clients use a load balancer. Processes
 * with the same number share a machine, as in `skedia up --machines`.
 */
export interface Traffic {
  /** The member that leads when the failure begins. */
  readonly storeLeader: string
  /** The longest permitted gap in any kind of work, apart from one stall of `slow-readers.ts`. */
  readonly gapMsMax: number
}

/** These replicas start first, so they hold the Leases. */
export const firstLeaders = ['c1', 's1']

const replicas: Readonly<Record<ProcessOrRole, string>> = {
  'controller-manager': 'c1',
  scheduler: 's1',
  'standby-controller-manager': 'c2',
  'standby-scheduler': 's2',
}

const singleMs = 120_000
/** The duration of each of two failures in a row. It is longer than the renew deadline of a Lease. */
const briefMs = 11_000
const stops = ['kill', 'pause'] as const

const single = singleFailures
  .map((failure) => failure.map(withReplicas))
  .filter((failure) => failure.every(canSuffer))
  .map(
    (failure): MatrixRow => ({
      family: 'single',
      scheduleOf: (atMs) => failure.map((fault) => ({ ...fault, atMs, durationMs: singleMs })),
    }),
  )

/** A second component fails while the first one is being replaced. */
const overlapping = ['leader', 'a1', ...firstLeaders].flatMap((first, _, all) =>
  all.filter((second) => second !== first).flatMap((second) => inARow('overlapping', first, second)),
)

/** A replica has only just returned when the replica that took over from it fails. */
const rolling = [
  ...inARow('rolling', 'leader', 'leader'),
  ...inARow('rolling', 'follower', 'leader'),
  ...inARow('rolling', 'a1', 'a2'),
  ...inARow('rolling', 'a2', 'a1'),
  ...inARow('rolling', 'c1', 'c2'),
  ...inARow('rolling', 's1', 's2'),
]

/**
 * The duration is random, because an attempt to acquire a Lease takes up to 15 s, and an outage must be able
 * to end at any point of that attempt.
 */
const outages = [['m1', 'm2'], ['members'], ['a1', 'a2'], ['c1', 'c2', 's1', 's2']].flatMap((targets) =>
  stops.map(
    (kind): MatrixRow => ({
      family: 'outage',
      scheduleOf: (atMs, random) => {
        const durationMs = briefMs + random.int(20_000)
        return targets.map((target) => ({ kind, target, atMs, durationMs }))
      },
    }),
  ),
)

const silences: readonly FaultEffect[] = [
  { kind: 'power-cut' },
  { kind: 'pause' },
  { kind: 'isolate', direction: 'both' },
]
/** An extra wait before the failure, in which the standbys fill their caches. */
const warmUpMs = 3000

/**
 * Three failures under traffic: the machine that holds both Leases falls silent while it has the store's
 * leader, or while it does not, or only that machine's apiserver falls silent.
 */
const underTraffic = [
  { targets: ['m1', 'a1', ...firstLeaders], storeLeader: 'm1', gapMsMax: 1000 },
  { targets: ['m1', 'a1', ...firstLeaders], storeLeader: 'm2', gapMsMax: 1000 },
  { targets: ['a1'], storeLeader: 'm1', gapMsMax: 1500 },
].flatMap(({ targets, ...traffic }) =>
  silences.map(
    (effect): MatrixRow => ({
      family: 'traffic',
      traffic,
      scheduleOf: (atMs) =>
        targets.map((target) => ({ ...effect, target, atMs: atMs + warmUpMs, durationMs: 2000 })),
    }),
  ),
)

export const matrixRows: readonly MatrixRow[] = [
  ...single,
  ...overlapping,
  ...rolling,
  ...outages,
  ...underTraffic,
]

/**
 * Multiplying by a prime makes consecutive seeds choose unrelated rows. Any `matrixRows.length` consecutive
 * seeds still choose each row once.
 */
export function matrixRowOf(seed: bigint): MatrixRow {
  return defined(matrixRows.at(Number((seed * 1009n) % BigInt(matrixRows.length))), 'a row')
}

function inARow(
  family: MatrixRow['family'],
  first: ProcessOrRole,
  second: ProcessOrRole,
): readonly MatrixRow[] {
  return stops.map((kind) => ({
    family,
    scheduleOf: (atMs, random) => [
      { kind, target: first, atMs, durationMs: briefMs },
      {
        kind: pick(random, [kind, ...stops]),
        target: second,
        atMs: atMs + (family === 'rolling' ? briefMs : 0) + random.int(pick(random, [30, 300, 3000])),
        durationMs: briefMs,
      },
    ],
  }))
}

function withReplicas(fault: UntimedFault): UntimedFault {
  const target = replicas[fault.target] ?? fault.target
  return 'to' in fault ? { ...fault, target, to: replicas[fault.to] ?? fault.to } : { ...fault, target }
}

/**
 * Whether this layer can inject the fault. It runs no supervisor, proxy or port publisher, and only store
 * members use disks.
 */
function canSuffer(fault: UntimedFault): boolean {
  const isPresent = (name: string) =>
    ['leader', 'follower'].includes(name) ||
    (fault.kind !== 'full-disk' &&
      isOfKind(name, 'store', 'apiserver', 'controller-manager', 'scheduler', 'kubelet'))
  return isSimulated(fault) && isPresent(fault.target) && (!('to' in fault) || isPresent(fault.to))
}
