/**
 * Kills and pauses the apiservers, controller-managers and schedulers of a running cluster, one at a time.
 */
import type { ProcessRow } from '../../cluster/supervisor/cluster-status.ts'
import type { ControlClient } from '../../cluster/supervisor/control-client.ts'
import { messageOf } from '../../platform/assert.ts'
import { type Clock, sleep } from '../../platform/clock.ts'
import { pick, type Random } from '../../platform/random.ts'
import type { Injection } from '../history/run.ts'

export const apiFamilies = ['kill', 'pause'] as const
export const faultedKinds: readonly string[] = ['apiserver', 'controller-manager', 'scheduler']

type Family = (typeof apiFamilies)[number]

export interface ApiFaultOptions {
  readonly clock: Clock
  readonly random: Random
  readonly control: Pick<ControlClient, 'act' | 'status'>
  readonly families: readonly Family[]
  readonly endMs: number
  /** Ends the active fault and skips the rest. */
  readonly signal: AbortSignal
  readonly onInjection: (injection: Injection) => void
}

const durationMsMax = 1500
/** Longer than a Lease. */
const takeoverMsMax = 25_000
const readyWaitMs = 60_000
const pollMs = 100

/**
 * In the first round, which always completes, each family hits each kind of process briefly. Later a leader
 * stays down until its standby has taken over. Returns the reasons why the run is inconclusive.
 */
export async function injectApiFaults(options: ApiFaultOptions): Promise<readonly string[]> {
  const { clock, random, families, endMs, signal } = options
  const round = families.flatMap((family) => faultedKinds.map((kind) => ({ family, kind })))
  const durationMs = Math.min(durationMsMax, Math.round((endMs - clock.monotonicMs()) / (2 * round.length)))
  const doubts: string[] = []
  for (let index = 0; round.length > 0 && (index < round.length || clock.monotonicMs() < endMs); index += 1) {
    const { family, kind } = round[index] ?? pick(random, round)
    await waitUntil(options, durationMs / 2, () => false)
    if (signal.aborted) break
    try {
      const injection = await inject(options, {
        family,
        kind,
        durationMs,
        awaitsTakeover: index >= round.length,
      })
      if (index < round.length && injection.evidence === undefined)
        doubts.push(`the ${family} of ${injection.targets} had no visible effect`)
      options.onInjection(injection)
    } catch (error) {
      return [...doubts, `could not ${family} a ${kind}: ${messageOf(error)}`]
    }
  }
  return doubts
}

async function inject(
  options: ApiFaultOptions,
  {
    family,
    kind,
    durationMs,
    awaitsTakeover,
  }: { family: Family; kind: string; durationMs: number; awaitsTakeover: boolean },
): Promise<Injection> {
  const { clock, control, random, endMs } = options
  const rowsOf = async (): Promise<readonly ProcessRow[]> =>
    (await control.status()).processes.filter((row) => row.kind === kind)
  const isTarget = ({ ready, leading }: ProcessRow): boolean => ready && leading !== false
  let rows = await rowsOf()
  await waitUntil(options, readyWaitMs, async () => {
    rows = await rowsOf()
    return rows.some(isTarget) && rows.every(({ ready }) => ready)
  })
  if (!rows.some(isTarget)) throw new Error('none is ready')
  const { name, state, leading } = pick(random, rows.filter(isTarget))
  const startMs = clock.monotonicMs()
  const findSuccessor = (): ProcessRow | undefined => rows.find((row) => row.leading && row.name !== name)
  await control.act(family, name)
  try {
    await waitUntil(options, durationMs, () => false)
    const waitMs = awaitsTakeover && leading && rows.length > 1 ? Math.min(takeoverMsMax, endMs - startMs) : 0
    await waitUntil(options, waitMs, async () => {
      rows = await rowsOf()
      return findSuccessor() !== undefined
    })
    rows = await rowsOf()
  } finally {
    await control.act(family === 'kill' ? 'start' : 'resume', name)
  }
  const during = rows.find((row) => row.name === name)?.state
  const successor = findSuccessor()
  const evidence = successor
    ? `${successor.name} took over`
    : during === state
      ? undefined
      : `it was ${during}`
  const fault = { kind: family, target: name, atMs: Math.round(startMs), durationMs }
  return { fault, targets: [name], startMs, endMs: clock.monotonicMs(), evidence }
}

async function waitUntil(
  { clock, signal }: ApiFaultOptions,
  timeMs: number,
  isDone: () => boolean | Promise<boolean>,
): Promise<void> {
  const endMs = clock.monotonicMs() + timeMs
  while (!signal.aborted && clock.monotonicMs() < endMs && !(await isDone())) await sleep(clock, pollMs)
}
