import t from 'tap'
import { type Command, commandAs, type PlainCommand } from '../machine/command.ts'
import { CommandBatcher } from './command-batcher.ts'

const kibibyte = 1024

/** Proposes the commands in one turn and returns the sizes of the resulting entries. */
function entriesOf(commands: readonly Command[]): readonly number[] {
  const works: (() => void)[] = []
  const sizes: number[] = []
  const turn = new CommandBatcher({
    raft: {
      beforeTurn: (work) => {
        works.push(work)
      },
      proposeOrForward: (data) => {
        sizes.push(data.length)
      },
    },
    leaseClockMs: () => 0,
    onAppended: () => {},
    onRefused: () => {},
  })
  for (const command of commands) turn.add({ command, respond: () => {} })
  for (const work of works) work()
  return sizes
}

void t.test('entry size is bounded for every command type and caller', (t) => {
  const ann = { user: 'ann', authRevision: 1 }
  const large: Readonly<Record<string, PlainCommand>> = {
    transaction: { kind: 'txn', request: new Uint8Array(200 * kibibyte) },
    role: { kind: 'auth', action: { type: 'role-add', role: 'r'.repeat(200 * kibibyte) } },
  }
  for (const [name, command] of Object.entries(large)) {
    for (const caller of [undefined, ann]) {
      const sizes = entriesOf(Array.from({ length: 9 }, () => commandAs(caller, command)))
      const what = `${name} of ${caller ? 'a user' : 'nobody'}`
      t.equal(sizes.length, 5, `${what}: nine become ${sizes.length} entries`)
      t.ok(Math.max(...sizes) <= 512 * kibibyte, `${what}: the largest has ${Math.max(...sizes)} bytes`)
    }
  }
  t.end()
})
