import t from 'tap'
import { trusted } from '../../api/meta/json.ts'
import type { FrameConnection, Network } from '../../platform/network.ts'
import { FakeClock, settle } from '../../../cluster/host/testing/fakes.ts'
import { impairedNetwork } from './impaired-network.ts'
import { LinkGate } from './link-gate.ts'

/** A connection whose remote end the test controls. */
class FakeConnection implements FrameConnection {
  readonly peer = undefined
  readonly remote = { host: 'm2', port: 1 }
  readonly sent: string[] = []
  isClosed = false
  onFrame: (frame: Uint8Array) => void = () => {}
  onClose: (reason: string) => void = () => {}
  send(frame: Uint8Array): void {
    this.sent.push(new TextDecoder().decode(frame))
  }
  bufferedBytes(): number {
    return 0
  }
  close(): void {
    this.isClosed = true
  }
}

const tls = { certificateAuthority: '', certificate: '', privateKey: '' }
const bytes = (text: string) => new TextEncoder().encode(text)

async function linked() {
  const inner = new FakeConnection()
  const clock = new FakeClock()
  const base = trusted<Network>({ dialFrames: () => Promise.resolve(inner) })
  const gate = new LinkGate(clock, { isLossy: true })
  const network = impairedNetwork({ network: base, clock }, gate, () => 0)
  const links = { cut: () => gate.set(() => true), heal: () => gate.set(() => false) }
  const dial = () =>
    network.dialFrames({ address: { host: 'm2', port: 1 }, tls, frameBytesMax: 100, timeoutMs: 500 })
  const connection = await dial()
  const seen: string[] = []
  connection.onFrame = (frame) => seen.push(new TextDecoder().decode(frame))
  connection.onClose = (reason) => seen.push(`closed: ${reason}`)
  return { links, inner, connection, clock, seen, dial }
}

void t.test('a partition drops traffic in both directions without an error', async (t) => {
  const { links, inner, connection, seen } = await linked()
  connection.send(bytes('before'))
  links.cut()
  connection.send(bytes('during'))
  inner.onFrame(bytes('unseen'))
  inner.onClose('the other side gave up')
  t.same(inner.sent, ['before'])
  t.same(seen, [])
  t.equal(inner.isClosed, false)
})

void t.test('healing closes a connection that lost a frame', async (t) => {
  const { links, inner, connection, seen } = await linked()
  links.cut()
  connection.send(bytes('lost'))
  links.heal()
  t.equal(inner.isClosed, true)
  t.match(seen, [/^closed: frames were lost/])
})

void t.test('healing keeps a connection that lost no frames', async (t) => {
  const { links, inner, connection, seen } = await linked()
  links.cut()
  links.heal()
  connection.send(bytes('after'))
  inner.onFrame(bytes('back'))
  t.same(inner.sent, ['after'])
  t.same(seen, ['back'])
})

void t.test('a locally closed connection gets no close event', async (t) => {
  const early = await linked()
  const late = await linked()
  early.connection.close()
  for (const { links, connection } of [early, late]) {
    links.cut()
    connection.send(bytes('lost'))
  }
  late.connection.close()
  for (const { links } of [early, late]) links.heal()
  t.same([early.seen, late.seen], [[], []])
})

void t.test('no frame follows a gap, even while other connections are being closed', async (t) => {
  const { links, inner, connection, seen, dial } = await linked()
  const second = await dial()
  links.cut()
  for (const each of [connection, second]) each.send(bytes('lost'))
  connection.onClose = () => second.send(bytes('behind the gap'))
  links.heal()
  t.same(inner.sent, [])
  t.same(seen, [])
})

void t.test('a dial during a partition times out', async (t) => {
  const { links, clock, dial } = await linked()
  links.cut()
  let outcome = ''
  void dial().catch((error: Error) => {
    outcome = error.message
  })
  await clock.advance(499)
  t.equal(outcome, '')
  await clock.advance(1)
  await settle()
  t.match(outcome, /timed out after 500 ms/)
})
