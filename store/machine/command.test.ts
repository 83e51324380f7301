import t from 'tap'
import { type Command, decodeFrame, encodeFrame, withLeaseClock, checkDecodable } from './command.ts'

/** Encodes and decodes commands, as replication or a restart would. */
function readBack(commands: readonly Command[]): readonly Command[] {
  return decodeFrame(encodeFrame({ leaseClockMs: 1, commands }).slice()).commands
}

void t.test('a log that renews or revokes lease 0 can be decoded', async (t) => {
  const commands: readonly Command[] = [
    { kind: 'lease-keep-alive', id: '0000000000000000' },
    { kind: 'lease-revoke', id: '0000000000000000' },
  ]
  t.same(readBack(commands), commands)
})

void t.test('an undecodable command is detected before it is proposed', async (t) => {
  const unreadable: Command = { kind: 'compact', revision: -1 }
  t.throws(() => readBack([unreadable]), { code: 'invalid-argument' })
  t.match(checkDecodable(unreadable), { code: 'invalid-argument' })
  t.match(checkDecodable({ kind: 'as', caller: { user: 'u', authRevision: 1 }, command: unreadable }), {
    code: 'invalid-argument',
  })
  t.equal(checkDecodable({ kind: 'compact', revision: 1 }), undefined)
})

void t.test('the lease clock of any frame can be replaced', async (t) => {
  const keepAlive: Command = { kind: 'lease-keep-alive', id: '00000000000000aa' }
  const txn: Command = { kind: 'txn', request: new Uint8Array([1, 2, 3]) }
  for (const leaseClockMs of [0, 127, 128, 255, 256, 65_535, 65_536, 2 ** 32 - 1, 2 ** 32, 2 ** 50, 12.5]) {
    for (const commands of [[keepAlive], [txn], [txn, keepAlive, txn]]) {
      const frame = withLeaseClock(encodeFrame({ leaseClockMs, commands }), 345.25)
      t.same(decodeFrame(frame), { leaseClockMs: 345.25, commands }, `from ${leaseClockMs}`)
    }
  }
})
