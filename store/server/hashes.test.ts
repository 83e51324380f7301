import t from 'tap'
import { defined } from '../../lib/platform/assert.ts'
import { Mvcc, type RevisionChanges } from '../mvcc/mvcc.ts'
import { HashOperations } from './hashes.ts'

void t.test('the hash of an old revision is the same while writes go on', async (t) => {
  const history: RevisionChanges[] = []
  const mvcc = new Mvcc(() => new Uint8Array())
  const write = () => {
    mvcc.put(`k${mvcc.revision}`, new Uint8Array(), undefined)
    history.push(defined(mvcc.commit(), 'a revision'))
  }
  write()
  const expected = mvcc.hash.at(2)
  while (mvcc.hash.firstRecent < 5000) write()
  const replica = {
    machine: { state: { mvcc }, changesAt: (revision: number) => history[revision - 2] },
    read: (_: boolean, respond: (result: unknown) => void, read: () => unknown) => respond(read()),
    guard: (run: () => unknown) => run(),
  }
  const setTimer = (_: number, next: () => void) => {
    write()
    next()
  }
  const hashes = new HashOperations(replica as never, { setTimer } as never)
  t.has(await new Promise((resolve) => hashes.hashKv(2, resolve)), { hash: expected })
})
