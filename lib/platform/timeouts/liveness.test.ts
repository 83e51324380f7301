import t from 'tap'
import { Backoff, FailureDetector, StallRecord, silencesMs } from './liveness.ts'
import { SimWorld } from '../sim/index.ts'

function monitored() {
  const world = new SimWorld(1n)
  const process = world.startProcess({ name: 'a', machine: world.machine('a') })
  const { clock } = process.platform
  const peer = { responseMs: 1, slowdown: 1, silenceMs: Number(silencesMs.watches), pings: 0 }
  const suspicionsMs: number[] = []
  const detector: FailureDetector = new FailureDetector(clock, {
    silenceMs: () => peer.silenceMs,
    slowdown: () => peer.slowdown,
    ping: () => {
      peer.pings += 1
      clock.setTimer(peer.responseMs, () => detector.heard())
    },
    onSuspect: () => suspicionsMs.push(Math.round(world.nowMs / 100) * 100),
  })
  detector.expect()
  return { world, process, peer, detector, suspicionsMs }
}

t.test('a peer that sends messages is not pinged, and an idle one is not suspected', async (t) => {
  const { world, peer, detector, suspicionsMs } = monitored()
  for (let round = 0; round < 10; round += 1) {
    await world.run(900)
    detector.heard()
  }
  t.equal(peer.pings, 0)
  await world.run(10_500)
  t.same([peer.pings, suspicionsMs], [10, []])
})

t.test('a silent peer is suspected sooner once a request waits for it, and then repeatedly', async (t) => {
  const { world, peer, detector, suspicionsMs } = monitored()
  Object.assign(peer, { responseMs: 60_000, silenceMs: silencesMs.requests })
  detector.expect()
  await world.run(3000)
  t.same(suspicionsMs, [1300, 2300])
})

t.test('a slowdown that begins after the ping extends its deadline', async (t) => {
  const { world, peer, suspicionsMs } = monitored()
  peer.responseMs = 2500
  await world.run(1500)
  peer.slowdown = 3
  await world.run(20_000)
  t.same(suspicionsMs, [])
})

t.test('a pause of this process does not count against the peer', async (t) => {
  const { world, process, peer, suspicionsMs } = monitored()
  peer.responseMs = 5500
  await world.run(1100)
  world.pause(process)
  await world.run(5000)
  world.resume(process)
  await world.run(1000)
  t.same(suspicionsMs, [])
})

t.test('delays double up to the maximum, and start over after a reset', async (t) => {
  const backoff = new Backoff({ baseMs: 10, maxMs: 50 })
  t.same(
    Array.from({ length: 5 }, () => backoff.nextMs()),
    [10, 20, 40, 50, 50],
  )
  backoff.reset()
  t.equal(backoff.nextMs(), 10)
})

t.test('failures are a stall only if they last', async (t) => {
  const { world, process } = monitored()
  const record = new StallRecord(process.platform.clock)
  record.failed('first')
  await world.run(2000)
  record.failed('second')
  t.equal(record.reason, undefined)
  await world.run(1100)
  t.equal(record.reason, 'second')
  record.succeeded()
  t.equal(record.reason, undefined)
})
