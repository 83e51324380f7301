/**
 * Breaks something while two clients write, and says what they saw: one through the store's own protocol,
 * one through kubectl's address. Afterwards every acknowledged write is read back.
 */

import { sleep } from '../../platform/clock.ts'
import { toHex } from '../../platform/hex.ts'
import type { Platform } from '../../platform/platform.ts'
import { CliError } from '../cli-error.ts'
import type { FoundCluster } from '../location.ts'
import type { Acted } from '../supervisor/supervisor.ts'
import { apiTarget, type ProbeTarget, storeTarget } from './probe-targets.ts'
import { type ProbeLimits, WriteProbe } from './write-probe.ts'
import { compareWithStored, type FaultFigures, figuresOf, isFlowing } from './write-record.ts'

/** What `kill leader --json` prints, besides who was hit. */
export interface FaultReport {
  readonly acted: Acted
  readonly failoverMs: number | null
  readonly apiFailoverMs: number | null
  readonly delayed: number
  readonly lost: number
  readonly duplicated: number
  readonly acknowledged: number
  /** Writes flowed again before the time was over. */
  readonly recovered: boolean
}

/** Acknowledged writes before the fault is injected, and again after it. */
const flowingCount = 15
const warmUpTimeoutMs = 8_000
const recoveryTimeoutMs = 20_000
const pollMs = 10

interface Track {
  readonly target: ProbeTarget
  readonly probe: WriteProbe
}

/** @throws CliError E_NO_QUORUM when writes do not even flow before the fault */
export async function measureFault(
  platform: Platform,
  found: FoundCluster,
  /** `unmeasured`: the command that does the same without measuring, for who wants it all the same. */
  { inject, unmeasured }: { readonly inject: () => Promise<Acted>; readonly unmeasured: string },
): Promise<FaultReport> {
  const run = toHex(platform.random.bytes(4))
  const track = (target: ProbeTarget, limits: ProbeLimits): Track => ({
    target,
    probe: new WriteProbe(platform.clock, limits, (sequence, signal) => target.write(sequence, signal)),
  })
  const store = track(storeTarget(platform, found, run), { inFlightMax: 250, backoffAfter: 50 })
  // Each concurrent API write opens a connection, and costs the server a TLS handshake.
  const api = track(apiTarget(platform, found, run), { inFlightMax: 16, backoffAfter: 4 })
  const both = [store, api]
  try {
    for (const one of both) one.probe.start()
    await warmUp(platform, both, unmeasured)
    const acted = await inject()
    // Both clocks are this machine's: the supervisor's stamp is brought onto this process's monotonic clock.
    const faultMs = platform.clock.monotonicMs() - (platform.clock.wallMs() - acted.atMs)
    const hasRecovered = await untilFlowing(platform, both, faultMs, recoveryTimeoutMs)
    await Promise.all(both.map((one) => one.probe.finish(hasRecovered ? 3_000 : 500)))
    return await report({ acted, store, api, faultMs, hasRecovered })
  } finally {
    await Promise.all(both.map((one) => one.probe.finish(0)))
    await Promise.allSettled(both.map((one) => one.target.close()))
  }
}

async function warmUp(platform: Platform, tracks: readonly Track[], unmeasured: string): Promise<void> {
  if (await untilFlowing(platform, tracks, platform.clock.monotonicMs(), warmUpTimeoutMs)) return
  const reason = tracks.flatMap((one) => one.probe.records().flatMap((record) => record.error ?? [])).at(-1)
  throw new CliError({
    code: 'E_NO_QUORUM',
    message: 'writes do not flow, so there is nothing to measure',
    found: reason ?? `no steady acknowledgements within ${warmUpTimeoutMs / 1000} s`,
    fixes: [
      { command: 'skedia status', why: 'who is missing' },
      { command: unmeasured, why: 'break it all the same' },
    ],
  })
}

async function untilFlowing(
  platform: Platform,
  tracks: readonly Track[],
  sinceMs: number,
  timeoutMs: number,
): Promise<boolean> {
  const deadlineMs = platform.clock.monotonicMs() + timeoutMs
  for (;;) {
    const nowMs = platform.clock.monotonicMs()
    if (tracks.every((one) => isFlowing(one.probe.records(), { faultMs: sinceMs, count: flowingCount })))
      return true
    if (nowMs > deadlineMs) return false
    await sleep(platform.clock, pollMs)
  }
}

async function report(input: {
  readonly acted: Acted
  readonly store: Track
  readonly api: Track
  readonly faultMs: number
  readonly hasRecovered: boolean
}): Promise<FaultReport> {
  const { acted, store, api, faultMs, hasRecovered } = input
  const figures = figuresOf(store.probe.records(), faultMs)
  const apiFigures = figuresOf(api.probe.records(), faultMs)
  const verdicts = hasRecovered
    ? await Promise.all(
        [store, api].map(async (one) => compareWithStored(one.probe.records(), await one.target.readBack())),
      )
    : []
  return {
    acted,
    // Acknowledgements that were under way at the fault end no failover: without recovery there is no figure.
    failoverMs: hasRecovered ? rounded(figures) : null,
    apiFailoverMs: hasRecovered ? rounded(apiFigures) : null,
    delayed: figures.delayed,
    lost: sum(verdicts.map((verdict) => verdict.lost.length)),
    duplicated: sum(verdicts.map((verdict) => verdict.duplicated.length)),
    acknowledged: figures.acknowledged + apiFigures.acknowledged,
    recovered: hasRecovered,
  }
}

function rounded(figures: FaultFigures): number | null {
  return figures.failoverMs === undefined ? null : Math.round(figures.failoverMs)
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, number) => total + number, 0)
}
