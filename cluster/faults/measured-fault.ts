/**
 * Injects a fault while one client writes to the store and another to the API, and reports what they
 * observed. Afterwards every acknowledged write is read back.
 */

import { toHex } from '../../platform/hex.ts'
import type { Platform } from '../../platform/platform.ts'
import { CliError } from '../messages/cli-error.ts'
import type { FoundCluster } from '../directory/location.ts'
import type { Acted } from '../supervisor/supervisor.ts'
import { apiTarget, type ProbeTarget, storeTarget } from './probe-targets.ts'
import { type ProbeLimits, waitForWrites, WriteProbe } from '../../faults/progress/write-probe.ts'
import { compareWithStored, type FaultFigures, failoverStatsOf } from '../../faults/progress/write-record.ts'

/** The measurements in `kill leader --json`. */
export interface FaultReport {
  readonly acted: Acted
  readonly failoverMs: number | null
  readonly apiFailoverMs: number | null
  readonly delayed: number
  readonly lost: number
  readonly duplicated: number
  readonly acknowledged: number
  /** Writes resumed before the timeout. */
  readonly recovered: boolean
}

const warmUpTimeoutMs = 8_000
export const recoveryTimeoutMs = 20_000

interface Track {
  readonly target: ProbeTarget
  readonly probe: WriteProbe
}

/** @throws CliError E_NO_QUORUM if writes already fail before the fault */
export async function measureFault(
  platform: Platform,
  found: FoundCluster,
  /** `unmeasured`: the equivalent command with --no-measure, to suggest as a fix. */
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
  const probes = both.map((one) => one.probe)
  try {
    for (const one of both) one.probe.start()
    await warmUp(platform, probes, unmeasured)
    const acted = await inject()
    // Converts the supervisor's wall time to this process's monotonic clock.
    const faultMs = platform.clock.monotonicMs() - (platform.clock.wallMs() - acted.atMs)
    const hasRecovered = await waitForWrites(platform.clock, probes, faultMs, recoveryTimeoutMs)
    await Promise.all(both.map((one) => one.probe.finish(hasRecovered ? 3_000 : 500)))
    return await report({ acted, store, api, faultMs, hasRecovered })
  } finally {
    await Promise.all(both.map((one) => one.probe.finish(0)))
    await Promise.allSettled(both.map((one) => one.target.close()))
  }
}

async function warmUp({ clock }: Platform, probes: readonly WriteProbe[], unmeasured: string): Promise<void> {
  if (await waitForWrites(clock, probes, clock.monotonicMs(), warmUpTimeoutMs)) return
  const reason = probes.flatMap((probe) => probe.records().flatMap((record) => record.error ?? [])).at(-1)
  throw new CliError({
    code: 'E_NO_QUORUM',
    message: 'writes are already failing, so the failover cannot be measured',
    found: reason ?? `no steady acknowledgements within ${warmUpTimeoutMs / 1000} s`,
    fixes: [
      { command: 'skedia status', why: 'find the cause' },
      { command: unmeasured, why: 'inject the fault anyway' },
    ],
  })
}

async function report(input: {
  readonly acted: Acted
  readonly store: Track
  readonly api: Track
  readonly faultMs: number
  readonly hasRecovered: boolean
}): Promise<FaultReport> {
  const { acted, store, api, faultMs, hasRecovered } = input
  const figures = failoverStatsOf(store.probe.records(), faultMs)
  const apiFigures = failoverStatsOf(api.probe.records(), faultMs)
  const verdicts = hasRecovered
    ? await Promise.all(
        [store, api].map(async (one) => compareWithStored(one.probe.records(), await one.target.readBack())),
      )
    : []
  return {
    acted,
    // Acknowledgements in flight at the time of the fault do not count as recovery.
    failoverMs: hasRecovered ? rounded(figures) : null,
    apiFailoverMs: hasRecovered ? rounded(apiFigures) : null,
    delayed: (acted.kind === 'store' ? figures : apiFigures).delayed,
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
