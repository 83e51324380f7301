/** Runs a cluster's life on real processes, as a test. */
import type { Test } from 'tap'
import type { Fault } from '../../../faults/fault.ts'
import { messageOf } from '../../../platform/assert.ts'
import { seededRandom } from '../../../platform/random.ts'
import { Life } from '../life.ts'
import { RealLifeMachine } from './machine.ts'

export async function liveThrough(t: Test, events: readonly Fault[]): Promise<void> {
  const machine = new RealLifeMachine()
  const { clock } = machine.platform
  const startMs = clock.monotonicMs()
  const log = (line: string): void =>
    t.comment(`${Math.round((clock.monotonicMs() - startMs) / 1000)} s ${line}`)
  const life = new Life({ machine, random: seededRandom(1n), flags: machine.flags, log })
  await machine.install()
  try {
    await life.begin()
    for (const event of events) {
      await life.suffer(event)
      t.pass(`all oracles hold after ${event.kind}`)
    }
  } catch (error) {
    for (const args of [['status'], ['logs', '--tail', '10']])
      t.comment(await machine.show(...args).catch(messageOf))
    throw error
  } finally {
    await machine.close()
  }
}
