/**
 * Injects a fault while one client writes to the store and another to the API, and reports what they
 * observed. Afterwards every acknowledged write is read back.
 */

import { toHex } from '../../../lib/platform/encoding/hex.ts'
import { isDefined } from '../../../lib/platform/narrowing.ts'
import type { Platform } from '../../../lib/platform/platform.ts'
import { CliError } from '../../../lib/component/cli-error.ts'
import type { FoundCluster } from '../../state/directory/location.ts'
import type { Acted } from '../../supervisor/fault-commands.ts'
import { apiWriter, storeWriter, type ProbeWriter } from './probes.ts'
import { waitForWrites, type WriteProbe } from '../../../lib/faults/progress/write-probe.ts'
import { compareWithStored, failoverStatsOf } from '../../../lib/faults/progress/write-record.ts'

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

interface FaultMeasurement {
  readonly inject: () => Promise<Acted>
  /** The equivalent command with --no-measure, to suggest as a fix. */
  readonly unmeasured: string
  readonly beforeReadBack?: (() => Promise<unknown>) | undefined
}

const warmUpTimeoutMs = 8_000
export const recoveryTimeoutMs = 20_000

/** @throws CliError E_NO_QUORUM if writes already fail before the fault */
export async function measureFault(
  platform: Platform,
  found: FoundCluster,
  { inject, unmeasured, beforeReadBack }: FaultMeasurement,
): Promise<FaultReport> {
  const { clock } = platform
  const run = toHex(platform.random.bytes(4))
  const store = storeWriter(platform, found, run)
  const api = apiWriter(platform, found, run)
  const probes = [store.probe, api.probe]
  try {
    for (const probe of probes) probe.start()
    await warmUp(platform, probes, unmeasured)
    const acted = await inject()
    // Converts the supervisor's wall time to this process's monotonic clock.
    const faultMs = clock.monotonicMs() - (clock.wallMs() - acted.atMs)
    const recovered = await waitForWrites(clock, probes, faultMs, recoveryTimeoutMs)
    await Promise.all(probes.map((probe) => probe.finish(recovered ? 3_000 : 500)))
    await beforeReadBack?.()
    const figuresOf = async (writer: ProbeWriter) => {
      const { failoverMs, ...counts } = failoverStatsOf(writer.probe.records(), faultMs)
      if (!recovered || failoverMs === undefined)
        return { ...counts, failoverMs: null, lost: [], duplicated: [] }
      const verdict = compareWithStored(writer.probe.records(), await writer.readBack())
      return { ...counts, failoverMs: Math.round(failoverMs), ...verdict }
    }
    const [ofStore, ofApi] = await Promise.all([figuresOf(store), figuresOf(api)])
    return {
      acted,
      failoverMs: ofStore.failoverMs,
      apiFailoverMs: ofApi.failoverMs,
      delayed: (acted.kind === 'store' ? ofStore : ofApi).delayed,
      lost: ofStore.lost.length + ofApi.lost.length,
      duplicated: ofStore.duplicated.length + ofApi.duplicated.length,
      acknowledged: ofStore.acknowledged + ofApi.acknowledged,
      recovered,
    }
  } finally {
    await Promise.all(probes.map((probe) => probe.finish(0)))
    await Promise.allSettled([store.close(), api.close()])
  }
}

async function warmUp({ clock }: Platform, probes: readonly WriteProbe[], unmeasured: string): Promise<void> {
  if (await waitForWrites(clock, probes, clock.monotonicMs(), warmUpTimeoutMs)) return
  const reason = probes
    .flatMap((probe) =>
      probe
        .records()
        .map((record) => record.error)
        .filter(isDefined),
    )
    .at(-1)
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
