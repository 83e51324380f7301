/** Generates the events of a cluster's life, which are faults of `lib/faults/fault.ts`, in rounds. */
import * as fc from 'fast-check'
import { draw } from '../../../lib/faults/run-arbitrary.ts'
import { singleFaults } from '../../../lib/faults/arbitraries.ts'
import type { Fault, FaultKind } from '../../../lib/faults/fault.ts'
import { isDefined } from '../../../lib/platform/narrowing.ts'
import { probeEveryMs } from '../../../store/startup/peer-probes.ts'
import { survivorTarget } from './pod-claims.ts'

/** A kind, its relative frequency, and its targets. */
type Row = readonly [kind: FaultKind, weight: number, targets?: readonly string[]]

const processes = ['supervisor', 'm1', 'm2', 'a1', 'a2', 'c1', 's1', 'n1', 'n1', 'n1', 'p1', 'f1']

/** The events that can hit a cluster in any state. */
const accidents: readonly Row[] = [
  ['kill', 3, processes],
  ['stop', 1, processes],
  ['power-cut', 4],
  ['reboot', 1],
  ['down-and-up', 1],
  ['upgrade', 1],
]

const mishaps: readonly Row[] = [
  ['rotate', 1],
  ['clock-step', 3],
  ['full-disk', 1],
  ['no-inodes', 1],
  ['read-only-disk', 2, ['machine', 'n1']],
  ['absent-disk', 1],
  ['full-store', 1],
  ['move-directory', 1],
  ['old-copy', 2, ['m1', 'm3', 'n1', 'n1']],
  ['broken-admission', 2],
]

const members = ['m1', 'm2', 'm3']
const impairments: readonly Row[] = [
  ['cut', 5, members],
  ...(['partition', 'bridge', 'delay', 'slow-disk', 'hung-disk', 'clock-jump'] as const).map(
    (kind): Row => [kind, 1, members],
  ),
]
const commands: readonly Row[] = [
  ['command', 24, ['leader', 'leader', ...members, 'scheduler', 'c1', 'a2', 'n1', 'n2']],
  ['split', 3, members],
  ...impairments,
]
const podCommands: Row = ['command', 12, [survivorTarget, survivorTarget, survivorTarget, 'node/n1']]
const firewalls: Row = ['firewall', 4, members]
const restarts: readonly Row[] = [
  ['kill', 2, processes],
  ['power-cut', 1],
  ['down-and-up', 1],
  ['upgrade', 1],
]

/** The events that begin a round, and those that follow before the cluster has recovered. */
const mixes = {
  life: {
    // The kubelet has an extra row, because only a restart of the kubelet alone makes it adopt running pods.
    first: [...accidents, ['kill', 4, ['n1']], ...mishaps, ['command', 3, [...members, survivorTarget]]],
    later: [...accidents, ...commands, podCommands],
    laterMax: 3,
  },
  operations: { first: [['operation', 1]], later: accidents, laterMax: 1 },
  commands: { first: [...commands, firewalls], later: [...commands, firewalls, ...restarts], laterMax: 7 },
} as const

export type Mix = keyof typeof mixes

/**
 * The latest start of an event, counted from the start of its round or from the previous event. The work that
 * a round starts stays at its peak for about this long.
 */
const offsetMaxMs = 2500
/** The pauses after an event. */
const shortMs = [10, 100, 2500]
const longMs = [100, 5000, 25_000]

/** `atMs` counts from the start of the round or from the previous event, so any event can be left out. */
export function sampleEvents(
  mix: Mix,
  rounds: number,
  seed: number,
  laterMax: number = mixes[mix].laterMax,
): readonly Fault[] {
  const { first, later } = mixes[mix]
  const overlapping = eventsOf(later, shortMs).map((fault): Fault => ({ ...fault, when: 'previous-fault' }))
  const round = fc.tuple(
    eventsOf(first, mix === 'commands' ? shortMs : longMs),
    fc.array(overlapping, { maxLength: laterMax }),
  )
  const cutsAfterStoring = eventsOf([['power-cut', 1]], shortMs).map((cut): Fault[] => [
    { ...cut, when: 'stored' },
  ])
  const scripted = [
    { weight: mix === 'commands' ? 1 : 0, arbitrary: forks },
    { weight: mix === 'life' ? 4 : 0, arbitrary: cutsAfterStoring },
  ]
  return draw(fc.oneof({ weight: 12, arbitrary: round }, ...scripted), seed, rounds).flat(2)
}

/**
 * A scripted round that forks the store, because random rounds would rarely do so. Two members elect a leader
 * that lacks writes which the third member has acknowledged.
 */
const forks = fc
  .shuffledSubarray(members, { minLength: 3 })
  .map(([absent = '', reverted = '', witness = '']): Fault[] => {
    const timing = { atMs: 0, durationMs: 0 }
    const later = { ...timing, when: 'previous-fault' } as const
    return [
      { ...timing, kind: 'command', action: 'kill', target: absent },
      { ...later, kind: 'old-copy', target: reverted },
      { ...later, kind: 'command', action: 'kill', target: witness },
      { ...later, kind: 'command', action: 'start', target: reverted },
      { ...later, kind: 'command', action: 'start', target: absent, durationMs: 5000 },
    ]
  })

/** Whether the user injects the event through the supervisor, and ends it with `skedia heal`. */
export function isImpairment(event: Fault): boolean {
  return impairments.some(([kind]) => kind === event.kind)
}

export function roundsOf(events: readonly Fault[]): readonly (readonly Fault[])[] {
  const starts = events
    .map(({ when }, at) => (when === 'previous-fault' && at > 0 ? undefined : at))
    .filter(isDefined)
  return starts.map((start, at) => events.slice(start, starts[at + 1]))
}

function otherMember(member: string, die: number): string {
  return members.filter((name) => name !== member)[die % 2] ?? ''
}

function eventsOf(rows: readonly Row[], durationsMs: readonly number[]): fc.Arbitrary<Fault> {
  const options = { members, startMs: 0, endMs: 1000 * offsetMaxMs, durationsMs }
  const choices = rows.map(([kind, weight, targets = ['machine']]) => ({
    weight,
    arbitrary: fc.tuple(singleFaults({ ...options, kinds: [kind] }), fc.constantFrom(...targets)).map(
      ([fault, target]): Fault => ({
        ...fault,
        ...(fault.kind === 'operation' && { seed: fault.atMs, durationMs: 0 }),
        ...('to' in fault && { to: otherMember(target, fault.atMs) }),
        ...(fault.kind === 'split' && { from: [fault.atMs % 3 ? otherMember(target, fault.atMs) : 'rest'] }),
        // Wait longer after a firewall, because `status` may reuse the response to a probe for
        // `probeEveryMs`.
        ...(fault.kind === 'firewall' && { durationMs: fault.durationMs + probeEveryMs }),
        target,
        atMs: fault.atMs % offsetMaxMs,
      }),
    ),
  }))
  return fc.oneof(...choices)
}
