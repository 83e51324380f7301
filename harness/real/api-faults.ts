/**
 * Injects faults into the control plane of a running cluster, one at a time, and requires progress during
 * each.
 */
import { processNumberOf } from '../../cluster/definition/cluster-file.ts'
import { supervisorTarget } from '../../cluster/observer/faults/supervisor-target.ts'
import { Nemesis } from '../../lib/faults/nemesis.ts'
import type { ProgressProbe } from '../../lib/faults/progress/progress-probe.ts'
import { describeGap } from '../../lib/faults/progress/progress-record.ts'
import type { ClusterStatus } from '../../cluster/supervisor/cluster-status.ts'
import type { ControlClient } from '../../cluster/supervisor/control-client.ts'
import { defined, messageOf } from '../../lib/platform/assert.ts'
import { type Clock, sleep } from '../../lib/platform/clock.ts'
import { pick, type Random } from '../../lib/platform/random.ts'
import type { Injection } from '../../lib/faults/fault.ts'
import { progressBoundMs, watchProgress } from '../../lib/faults/progress/progress-oracle.ts'
import { type ApiFamily, apiEffects } from './plan.ts'

export const faultedKinds: readonly string[] = ['apiserver', 'controller-manager', 'scheduler']

export interface ApiFaultOptions {
  readonly clock: Clock
  readonly random: Random
  readonly control: Pick<ControlClient, 'act' | 'status' | 'impair' | 'clear'>
  readonly probe: ProgressProbe
  /** Whether the cluster has local machines, and can lose one. */
  readonly hasMachines: boolean
  /** The longer of the durations of the scheduler's and the controller-manager's Lease. */
  readonly leaseMs: number
  readonly families: readonly ApiFamily[]
  readonly endMs: number
  /** Ends the active fault and skips the rest. */
  readonly signal: AbortSignal
  /** No further fault begins once a violation has been found. */
  readonly isViolated: () => boolean
  readonly onInjection: (injection: Injection) => void
  readonly onViolation: (checker: string, message: string) => void
}

const durationMsMax = 1500
const readyWaitMs = 60_000
const pollMs = 100

/**
 * Injects faults in rounds, and returns the reasons why the run is inconclusive. In the first round, which
 * always completes, each family hits each kind of process and a whole machine, and each fault lasts until the
 * work has resumed. A later fault lasts up to half of the remaining time.
 */
export async function injectApiFaults(options: ApiFaultOptions): Promise<readonly string[]> {
  const { clock, random, families, endMs, signal } = options
  const kinds = [...faultedKinds, ...(options.hasMachines ? ['machine'] : [])]
  const round = families.flatMap((family) =>
    (apiEffects[family].kind === 'hung-disk' ? ['store'] : kinds).map((kind) => ({ family, kind })),
  )
  const briefMs = Math.min(durationMsMax, Math.round((endMs - clock.monotonicMs()) / (2 * round.length)))
  const inconclusiveReasons: string[] = []
  for (let index = 0; round.length > 0 && (index < round.length || clock.monotonicMs() < endMs); index += 1) {
    if (options.isViolated()) break
    const { family, kind } = round[index] ?? pick(random, round)
    const holdMs = briefMs + (index < round.length ? 0 : (random.float() * (endMs - clock.monotonicMs())) / 2)
    try {
      const injection = await inject(options, { family, kind, briefMs, holdMs })
      if (index < round.length && injection.evidence === undefined)
        inconclusiveReasons.push(`the ${family} of ${injection.targets} had no visible effect`)
      options.onInjection(injection)
    } catch (error) {
      return signal.aborted
        ? inconclusiveReasons
        : [...inconclusiveReasons, `could not inject ${family} into a ${kind}: ${messageOf(error)}`]
    }
  }
  return inconclusiveReasons
}

/** The machine of the store's leader counts as the leading machine. */
function replicasOf({ members, processes, leader }: ClusterStatus, kind: string) {
  if (kind === 'machine')
    return members.map(({ name, healthy }) => {
      const own = processes.filter((row) => processNumberOf(row.name) === processNumberOf(name))
      return {
        name: `n${processNumberOf(name)}`,
        ready: healthy && own.every(({ ready }) => ready),
        leading: name === leader,
      }
    })
  return kind === 'store'
    ? members.map(({ name, healthy }) => ({ name, ready: healthy, leading: null }))
    : processes.filter((row) => row.kind === kind)
}

async function inject(
  options: ApiFaultOptions,
  { family, kind, briefMs, holdMs }: { family: ApiFamily; kind: string; briefMs: number; holdMs: number },
): Promise<Injection> {
  const { clock, control, random, probe, signal } = options
  const rows = await untilWhole(options, kind)
  const { name } = pick(
    random,
    rows.filter(({ leading }) => leading !== false),
  )
  const boundMs = Math.max(progressBoundMs, 2 * options.leaseMs)
  const nemesis = new Nemesis({ clock, target: supervisorTarget(control) })
  const status = () => control.status()
  const sinceMs = clock.monotonicMs()
  const effect =
    kind === 'machine' && family === 'kill' ? ({ kind: 'power-off' } as const) : apiEffects[family]
  const seen = await nemesis.during([{ ...effect, target: name }], async () => {
    // If the component has only one replica, no progress is required during its fault.
    const { gaps, violations } =
      rows.length === 1
        ? await sleep(clock, briefMs).then(() => ({ gaps: [], violations: [] }))
        : await watchProgress({ clock, probe, status, sinceMs, holdMs, boundMs, signal })
    for (const { checker, message } of violations)
      options.onViolation(checker, `${family} of ${name}: ${message}`)
    const longest = gaps
      .toSorted((one, other) => other.gapMs - one.gapMs)
      .slice(0, 1)
      .map(describeGap)
    const during = replicasOf(await status(), kind)
    const successor = during.find((row) => row.leading && row.name !== name)
    if (successor) return [`${successor.name} took over`, ...longest]
    return during.some((row) => row.name === name && !row.ready) ? ['it was unavailable', ...longest] : []
  })
  const injection = defined(nemesis.injections[0], 'the injected fault')
  return { ...injection, evidence: [injection.evidence ?? [], seen].flat().join(', ') || undefined }
}

/** Waits until the cluster has recovered from the previous fault, and returns the replicas of `kind`. */
async function untilWhole({ clock, control, probe, signal, hasMachines }: ApiFaultOptions, kind: string) {
  for (const endMs = clock.monotonicMs() + readyWaitMs; ; await sleep(clock, pollMs, signal)) {
    const status = await control.status()
    const missing = [...new Set([...faultedKinds, kind, ...(hasMachines ? ['machine'] : [])])].filter(
      (each) => {
        const rows = replicasOf(status, each)
        return (
          rows.some(({ ready }) => !ready) ||
          (rows[0]?.leading !== null && rows.filter(({ leading }) => leading).length !== 1)
        )
      },
    )
    if (missing.length > 0 && clock.monotonicMs() > endMs) throw new Error(`not ready: ${missing.join(', ')}`)
    if (missing.length > 0) continue
    probe.reconnect()
    await probe.requireProgress(readyWaitMs, signal)
    return replicasOf(status, kind)
  }
}
