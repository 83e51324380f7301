/** What the `progress` layer does to the control plane: one failure, two in a row, or an outage. */
import { isOfKind } from '../../../../lib/faults/active/fault-target.ts'
import type { ProcessOrRole, Schedule, UntimedFault } from '../../../../lib/faults/fault.ts'
import { singleFailures } from '../../../../lib/faults/matrix.ts'
import { defined } from '../../../../lib/platform/assert.ts'
import { pick, type Random } from '../../../../lib/platform/random.ts'
import { isSimulated } from '../../faults/sim-target.ts'

export interface Row {
  readonly family: 'single' | 'overlapping' | 'rolling' | 'outage'
  readonly scheduleOf: (atMs: number, random: Random) => Schedule
}

/** These start first, so they hold the Leases. */
export const firstLeaders = ['c1', 's1']

const replicas: Readonly<Record<ProcessOrRole, string>> = {
  'controller-manager': 'c1',
  scheduler: 's1',
  'standby-controller-manager': 'c2',
  'standby-scheduler': 's2',
}

const singleMs = 120_000
/** Longer than the renew deadline of a Lease. */
const briefMs = 11_000
const stops = ['kill', 'pause'] as const

const single = singleFailures
  .map((failure) => failure.map(withReplicas))
  .filter((failure) => failure.every(canSuffer))
  .map(
    (failure): Row => ({
      family: 'single',
      scheduleOf: (atMs) => failure.map((fault) => ({ ...fault, atMs, durationMs: singleMs })),
    }),
  )

/** Another component fails while the first is being replaced. */
const overlapping = ['leader', 'a1', ...firstLeaders].flatMap((first, _, all) =>
  all.flatMap((second) => (second === first ? [] : inARow('overlapping', first, second))),
)

/** The first process has only just returned when the one that took over fails. */
const rolling = [
  ...inARow('rolling', 'leader', 'leader'),
  ...inARow('rolling', 'follower', 'leader'),
  ...inARow('rolling', 'a1', 'a2'),
  ...inARow('rolling', 'a2', 'a1'),
  ...inARow('rolling', 'c1', 'c2'),
  ...inARow('rolling', 's1', 's2'),
]

/** An attempt to acquire a Lease takes up to 15 s, and an outage can end at any point of one. */
const outages = [['m1', 'm2'], ['members'], ['a1', 'a2'], ['c1', 'c2', 's1', 's2']].flatMap((targets) =>
  stops.map(
    (kind): Row => ({
      family: 'outage',
      scheduleOf: (atMs, random) => {
        const durationMs = briefMs + random.int(20_000)
        return targets.map((target) => ({ kind, target, atMs, durationMs }))
      },
    }),
  ),
)

export const rows: readonly Row[] = [...single, ...overlapping, ...rolling, ...outages]

/**
 * Multiplying by a prime makes consecutive seeds choose unrelated rows. Any `rows.length` consecutive seeds
 * still choose each row once.
 */
export function rowOf(seed: bigint): Row {
  return defined(rows.at(Number((seed * 1009n) % BigInt(rows.length))), 'a row')
}

function inARow(family: Row['family'], first: ProcessOrRole, second: ProcessOrRole): readonly Row[] {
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

/** The layer has no supervisor, proxy or front, and only its members write to their disks. */
function canSuffer(fault: UntimedFault): boolean {
  const isPresent = (name: string) =>
    ['leader', 'follower'].includes(name) ||
    (fault.kind !== 'full-disk' &&
      isOfKind(name, 'store', 'apiserver', 'controller-manager', 'scheduler', 'kubelet'))
  return isSimulated(fault) && isPresent(fault.target) && (!('to' in fault) || isPresent(fault.to))
}
