import t from 'tap'
import { accepted, other, CoreUnderTest } from './subject.fixture.ts'

t.test('committing the entries of an earlier term frees no room for new proposals', (t) => {
  const leader = new CoreUnderTest({ term: 1, terms: [1, 1] }, { maxUncommittedBytes: 10 }).lead().sync()
  t.match(leader.node.propose(new Uint8Array(10)), { accepted: true, index: 4 })
  leader.receive(accepted(other, 2, 3))
  t.equal(leader.commitIndex, 3)
  t.match(leader.node.propose(new Uint8Array(1)), { accepted: false, reason: 'busy' })
  t.end()
})
