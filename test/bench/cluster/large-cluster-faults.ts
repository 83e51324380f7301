/** Kills the store's leader, an apiserver and the leading controller-manager of a loaded cluster, in turn. */
import { setTimeout as delay } from 'node:timers/promises'
import { pollUntil } from '../../../harness/real/children.ts'
import type { E2eCluster } from '../../e2e/cluster.ts'
import { FailureTrials } from '../../e2e/failures/trials.ts'

const targets = ['leader', 'a1', 'controller-manager'] as const
const timeoutMs = 300_000
/** Longer than the grace period for node heartbeats, so that a missed one shows. */
const aftermathMs = 60_000

/** Returns whether every kind of work resumed after each fault, and no acknowledged write was lost. */
export async function killEachComponent(
  cluster: E2eCluster,
  report: (label: string, value: string) => void,
): Promise<boolean> {
  const trials = new FailureTrials(cluster)
  const { probe, control } = trials
  const { clock } = cluster.platform
  const isWhole = async (): Promise<boolean> => {
    const { processes, members } = await control.status()
    return processes.every(({ ready }) => ready) && members.every(({ healthy }) => healthy)
  }
  let hasResumed = true
  try {
    await probe.start()
    for (const target of targets) {
      await probe.requireProgress(timeoutMs)
      const { name } = await control.act('kill', target)
      const killedMs = clock.monotonicMs()
      const stalled = await probe.awaitProgress(killedMs, timeoutMs)
      hasResumed &&= stalled.length === 0
      const gaps = probe.gaps(killedMs).map(({ kind, gapMs }) => `${kind} ${seconds(gapMs)}`)
      const restartedMs = clock.monotonicMs()
      await control.act('start', name)
      await pollUntil(`${name} is ready again`, isWhole, { timeoutMs, everyMs: 1_000 })
      const restart = `ready ${seconds(clock.monotonicMs() - restartedMs)} after its start`
      report(`kill ${target}`, `longest gaps: ${gaps.join(', ')}; ${restart}`)
      await delay(aftermathMs)
      probe.reconnect()
    }
    report('writes lost', `${probe.lostWrites}`)
    return hasResumed && probe.lostWrites === 0
  } finally {
    await trials.close()
  }
}

function seconds(durationMs: number): string {
  return `${(durationMs / 1000).toFixed(1)} s`
}
