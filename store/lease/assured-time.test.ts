import * as fc from 'fast-check'
import t from 'tap'
import { leastTimeLeftMs, type StampedCommand } from '../model/lease-futures.ts'
import { assuredMs } from './assured-time.ts'

const id = '0000000000000001'
const ttlMs = 5000
const grant: StampedCommand = { clockMs: 0, command: { kind: 'lease-grant', id, ttlMs } }

void t.test('the assured time is the least that the model has left, whichever entries survive', async (t) => {
  const gaps = fc.array(fc.nat(6000), { minLength: 1, maxLength: 6 })
  const agrees = (gapsMs: readonly number[]): boolean => {
    let clockMs = 0
    const stampsMs = gapsMs.map((gapMs) => {
      clockMs += gapMs
      return clockMs
    })
    // In the worst case, the leader tries to expire the lease just before each renewal.
    const uncommitted = stampsMs.flatMap((stampMs): StampedCommand[] => [
      { clockMs: stampMs, command: { kind: 'lease-expire', ids: [id] } },
      { clockMs: stampMs, command: { kind: 'lease-keep-alive', id } },
    ])
    return (
      Math.max(0, assuredMs({ ttlMs, expiresAtMs: ttlMs }, stampsMs)) ===
      leastTimeLeftMs(id, [grant], uncommitted)
    )
  }
  await t.resolves(fc.assert(fc.property(gaps, agrees), { seed: 1, numRuns: 500 }))
})
