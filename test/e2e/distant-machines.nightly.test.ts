/** Three control-plane machines with 100 ms of latency and 5 % loss between them, in each direction. */
import { existsSync } from 'node:fs'
import t from 'tap'
import { skip } from '../../lib/platform/testing/skip.ts'
import { testTimeoutMs } from './cluster.ts'
import { describeWrites, endure, enduranceMs } from './endurance.ts'
import { E2eLan } from './machines.ts'

const timeout = enduranceMs + testTimeoutMs

t.setTimeout(timeout)

void t.test('across a slow and lossy network, writes succeed and leaders stay', { timeout }, async (t) => {
  if (process.getuid?.() !== 0) return skip(t, 'needs root')
  if (!existsSync('/usr/bin/wirefilter')) return skip(t, 'needs vde-switch and vde-wirefilter')
  const lan = new E2eLan()
  t.teardown(() => lan.close())
  const first = await lan.addMachine()
  const others = [await lan.addMachine(), await lan.addMachine()]
  await first.up('--advertise-address', first.address)
  for (const machine of others) await machine.join(first, 'control-plane')
  const machines = [first, ...others]
  // A packet between two machines crosses two links.
  for (const machine of machines) await lan.impair(machine, { delayMs: 50, lossPercent: 2.55 })
  const outcome = await endure(machines, machines)
  t.comment(describeWrites(outcome))
  t.ok((outcome.durationsMs[0] ?? 0) > 200, 'even the fastest write needed a round trip between machines')
  t.same(outcome.failures, [])
  t.ok(outcome.elections <= 1, 'at most one election after the first minute')
  t.equal(outcome.leaseMoves, 0)
  t.equal(outcome.missedRenewals, 0)
})
