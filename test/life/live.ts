/** Runs a cluster's life on real processes, as a test. */
import type { Test } from 'tap'
import type { Fault } from '../../lib/faults/fault.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { seededRandom } from '../../lib/platform/random.ts'
import { roundsOf } from '../../harness/workloads/life/events.ts'
import { Life } from '../../harness/workloads/life/life.ts'
import { RealLifeMachine } from './machine.ts'

export async function liveThrough(t: Test, events: readonly Fault[]): Promise<void> {
  const machine = new RealLifeMachine()
  const { clock } = machine.platform
  const startMs = clock.monotonicMs()
  const log = (line: string): void =>
    t.comment(`${Math.round((clock.monotonicMs() - startMs) / 1000)} s ${line}`)
  const life = new Life({ machines: [machine], isTimeVirtual: false }, seededRandom(1n), log)
  await machine.install()
  try {
    await life.begin(machine, ...machine.flags)
    for (const round of roundsOf(events)) {
      await life.suffer(round)
      t.pass(`all oracles hold after ${round.map(({ kind }) => kind).join(', ')}`)
    }
  } catch (error) {
    for (const args of [['status'], ['logs', '--tail', '10']])
      t.comment(await machine.show(...args).catch(messageOf))
    throw error
  } finally {
    await machine.close()
  }
}
