import t from 'tap'
import { SimWorld } from '../../lib/platform/sim/index.ts'
import { GracePeriod, signalText } from './container-kill.ts'

t.test('every spelling of STOPSIGNAL is normalized', async (t) => {
  t.equal(signalText('SIGTERM'), 'SIGTERM')
  t.equal(signalText('quit'), 'SIGQUIT')
  t.equal(signalText('9'), '9')
  t.equal(signalText('SIGRTMIN+3'), '37', "systemd's")
  t.equal(signalText('RTMAX-1'), '63')
  t.equal(signalText('SIGRTMIN'), '34')
})

t.test('a grace period can be shortened, but not below its minimum', async (t) => {
  const world = new SimWorld(1n)
  const { clock } = world.startProcess({ name: 'n1', machine: world.machine('n1') }).platform
  const nowMs = clock.monotonicMs()
  const grace = new GracePeriod(clock, nowMs + 30_000)
  grace.shorten(nowMs + 10_000)
  grace.shorten(nowMs + 20_000)
  t.equal(grace.remainingMs, 10_000)
  grace.holdUntil(nowMs + 2000)
  grace.shorten(nowMs)
  t.equal(grace.remainingMs, 2000)
})
