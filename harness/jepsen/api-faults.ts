/**
 * Injects faults into the control plane of a running cluster, one at a time, and requires progress during
 * each.
 */
import type { ProgressProbe } from '../../faults/progress/progress-probe.ts'
import { describeGap } from '../../faults/progress/progress-record.ts'
import type { ClusterStatus } from '../../cluster/supervisor/cluster-status.ts'
import type { ControlClient } from '../../cluster/supervisor/control-client.ts'
import { messageOf } from '../../platform/assert.ts'
import { type Clock, sleep } from '../../platform/clock.ts'
import { pick, type Random } from '../../platform/random.ts'
import type { Injection } from '../history/run.ts'
import type { FaultEffect } from '../../faults/fault.ts'
import { progressBoundMs, watchProgress } from '../../faults/progress/progress-oracle.ts'

/** `slow-disk` holds every sync of a store member until the fault ends. */
export const apiFamilies = ['kill', 'pause', 'partition', 'slow-disk'] as const
export const faultedKinds: readonly string[] = ['apiserver', 'controller-manager', 'scheduler']

type Family = (typeof apiFamilies)[number]

export interface ApiFaultOptions {
  readonly clock: Clock
  readonly random: Random
  readonly control: Pick<ControlClient, 'act' | 'status' | 'impair' | 'clear'>
  readonly probe: ProgressProbe
  /** The longest duration of a leader's Lease. */
  readonly leaseMs: number
  readonly families: readonly Family[]
  readonly endMs: number
  /** Ends the active fault and skips the rest. */
  readonly signal: AbortSignal
  readonly onInjection: (injection: Injection) => void
  readonly onViolation: (checker: string, message: string) => void
}

const durationMsMax = 1500
const readyWaitMs = 60_000
const pollMs = 100

/**
 * In the first round, which always completes, each family hits each kind of process until the work has
 * resumed. A later fault lasts up to half of the remaining time. Returns the reasons why the run is
 * inconclusive.
 */
export async function injectApiFaults(options: ApiFaultOptions): Promise<readonly string[]> {
  const { clock, random, families, endMs, signal } = options
  const round = families.flatMap((family) =>
    (family === 'slow-disk' ? ['store'] : faultedKinds).map((kind) => ({ family, kind })),
  )
  const briefMs = Math.min(durationMsMax, Math.round((endMs - clock.monotonicMs()) / (2 * round.length)))
  const doubts: string[] = []
  for (let index = 0; round.length > 0 && (index < round.length || clock.monotonicMs() < endMs); index += 1) {
    const { family, kind } = round[index] ?? pick(random, round)
    const holdMs = briefMs + (index < round.length ? 0 : (random.float() * (endMs - clock.monotonicMs())) / 2)
    try {
      const injection = await inject(options, { family, kind, briefMs, holdMs })
      if (index < round.length && injection.evidence === undefined)
        doubts.push(`the ${family} of ${injection.targets} had no visible effect`)
      options.onInjection(injection)
    } catch (error) {
      return signal.aborted
        ? doubts
        : [...doubts, `could not inject ${family} into a ${kind}: ${messageOf(error)}`]
    }
  }
  return doubts
}

function replicasOf({ members, processes }: ClusterStatus, kind: string) {
  return kind === 'store'
    ? members.map(({ name, healthy }) => ({ name, ready: healthy, leading: null }))
    : processes.filter((row) => row.kind === kind)
}

async function inject(
  options: ApiFaultOptions,
  { family, kind, briefMs, holdMs }: { family: Family; kind: string; briefMs: number; holdMs: number },
): Promise<Injection> {
  const { clock, control, random, probe, signal } = options
  const rows = await untilWhole(options, kind)
  const { name } = pick(
    random,
    rows.filter(({ leading }) => leading !== false),
  )
  const boundMs = Math.max(progressBoundMs, 2 * options.leaseMs)
  const startMs = clock.monotonicMs()
  const undo = await begin(control, family, name)
  const evidence: string[] = []
  try {
    // Nothing can take over from an only replica.
    if (rows.length === 1) await sleep(clock, briefMs)
    else {
      const status = () => control.status()
      const { gaps, violations } = await watchProgress({
        clock,
        probe,
        status,
        sinceMs: startMs,
        holdMs,
        boundMs,
        signal,
      })
      for (const { checker, message } of violations)
        options.onViolation(checker, `${family} of ${name}: ${message}`)
      evidence.push(
        ...gaps
          .toSorted((one, other) => other.gapMs - one.gapMs)
          .slice(0, 1)
          .map(describeGap),
      )
    }
    const during = replicasOf(await control.status(), kind)
    const successor = during.find((row) => row.leading && row.name !== name)
    if (successor) evidence.unshift(`${successor.name} took over`)
    else if (during.some((row) => row.name === name && !row.ready)) evidence.unshift('it was unavailable')
    else evidence.length = 0
  } finally {
    const heldSyncs = await undo()
    if (heldSyncs > 0) evidence.unshift('its syncs hung')
  }
  const durationMs = Math.round(clock.monotonicMs() - startMs)
  const fault = { ...effectOf(family), target: name, atMs: Math.round(startMs), durationMs }
  return {
    fault,
    targets: [name],
    startMs,
    endMs: startMs + durationMs,
    evidence: evidence.join(', ') || undefined,
  }
}

/** Waits until the cluster has recovered from the previous fault, and returns the replicas of `kind`. */
async function untilWhole({ clock, control, probe, signal }: ApiFaultOptions, kind: string) {
  for (const endMs = clock.monotonicMs() + readyWaitMs; ; await sleep(clock, pollMs, signal)) {
    const status = await control.status()
    const missing = [...new Set([...faultedKinds, kind])].filter((each) => {
      const rows = replicasOf(status, each)
      return (
        rows.some(({ ready }) => !ready) ||
        (rows[0]?.leading !== null && rows.filter(({ leading }) => leading).length !== 1)
      )
    })
    if (missing.length > 0 && clock.monotonicMs() > endMs) throw new Error(`not ready: ${missing.join(', ')}`)
    if (missing.length > 0) continue
    probe.reconnect()
    const stalled = await probe.awaitProgress(clock.monotonicMs(), readyWaitMs, signal)
    signal.throwIfAborted()
    if (stalled.length > 0)
      throw new Error(`even before it, there was ${stalled.map(describeGap).join(', ')}`)
    return replicasOf(status, kind)
  }
}

/** Returns a function that ends the fault, and returns the number of syncs that it has held. */
async function begin(
  control: ApiFaultOptions['control'],
  family: Family,
  name: string,
): Promise<() => Promise<number>> {
  if (family === 'slow-disk') {
    const { id } = await control.impair({ kind: 'hung-disk', member: name })
    return () => control.clear([id])
  }
  const [action, undo] = (
    { kill: ['kill', 'start'], pause: ['pause', 'resume'], partition: ['cut', 'heal'] } as const
  )[family]
  await control.act(action, name)
  return () => control.act(undo, name).then(() => 0)
}

function effectOf(family: Family): FaultEffect {
  if (family === 'partition') return { kind: 'isolate', direction: 'both' }
  return { kind: family === 'slow-disk' ? 'hung-disk' : family }
}
