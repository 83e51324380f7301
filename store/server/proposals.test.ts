import t from 'tap'
import { toLogIndex, toTerm } from '../../raft/index.ts'
import { StoreRefusal } from '../errors.ts'
import type { CommandOutcome } from '../machine/apply.ts'
import type { Responder, Applied } from './responder.ts'
import { Proposals } from './proposals.ts'

const done = { ok: true as const, revision: 2 }

function fixture() {
  const proposals = new Proposals()
  const results: Parameters<Responder<Applied>>[0][] = []
  const add = (index: number, term: number, sinceMs = 100) =>
    proposals.add(toLogIndex(index), {
      term: toTerm(term),
      sinceMs,
      sizeBytes: 10,
      responders: [(result) => results.push(result)],
    })
  const applied = (index: number, term: number, outcome: CommandOutcome = done) =>
    proposals.applied({ index: toLogIndex(index), term: toTerm(term), outcomes: [outcome], authActions: [] })
  return { proposals, results, add, applied }
}

void t.test('an entry with the same index and term delivers the outcome', (t) => {
  const { results, add, applied, proposals } = fixture()
  add(5, 2)
  t.equal(proposals.has(toLogIndex(5), toTerm(2)), true)
  applied(5, 2)
  t.same(results, [done])
  t.same([proposals.count, proposals.sizeBytes], [0, 0])
  t.end()
})

void t.test('a deterministic rejection is returned and does not count as a failed proposal', (t) => {
  const { results, add, applied, proposals } = fixture()
  add(5, 2)
  applied(5, 2, { ok: false, refusal: new StoreRefusal('compacted', 'gone') })
  t.match(results, [{ code: 'compacted' }])
  t.equal(proposals.failedCount, 0)
  t.end()
})

void t.test('an entry of another term at the index proves that nothing was written', (t) => {
  const { results, add, applied } = fixture()
  add(5, 2)
  applied(5, 3)
  t.match(results, [{ code: 'no-leader', message: /nothing was written/ }])
  t.end()
})

void t.test('the applied entry decides between two proposals at the same index', (t) => {
  const { results, add, applied } = fixture()
  add(5, 2)
  add(5, 4)
  applied(5, 2)
  t.match(results, [done, { code: 'no-leader' }])
  t.end()
})

void t.test('a proposal that is covered by a snapshot or times out has an unknown outcome', (t) => {
  const { results, add, proposals } = fixture()
  add(5, 2)
  add(9, 2, 50)
  add(10, 2, 500)
  proposals.replaced(toLogIndex(7))
  proposals.expire(60)
  t.match(results, [{ code: 'unknown-outcome' }, { code: 'unknown-outcome' }])
  proposals.close()
  t.equal(results.length, 3)
  t.equal(proposals.count, 0)
  t.end()
})
