import t from 'tap'
import { pick, type Random, seededRandom } from '../../../lib/platform/random.ts'
import { runs } from '../../../lib/platform/testing/runs.ts'
import { checkAgainstModel } from '../check-model.ts'
import { models } from '../models/catalog.ts'
import { decideLists, type ListStep } from './list-order.ts'

const transaction = (id: number, steps: readonly ListStep[], callMs = 2 * id, returnMs = callMs + 1) => ({
  id,
  input: { type: 'txn', value: steps },
  output: steps,
  callMs,
  returnMs,
})
type Transaction = ReturnType<typeof transaction>

/** Each transaction appends its id to some lists, and reads any prefix of others. */
function generate(random: Random) {
  const ids = Array.from({ length: 3 + random.int(7) }, (_, id) => id)
  const lists = [0, 1, 2, 3].map(() => ids.filter(() => random.int(3) === 0))
  for (const list of lists) if (random.int(4) === 0) list.push(...list.splice(random.int(ids.length), 1))
  return ids.map((id) => {
    const steps: ListStep[] = []
    lists.forEach((list, key) => {
      const earlier = list.filter((writer) => writer < id).length
      const count = pick(random, [earlier, earlier, earlier, random.int(list.length + 1)])
      if (random.int(4) === 0) steps.push(['r', key, list.slice(0, count)])
      if (list.includes(id)) steps.push(['append', key, id])
    })
    return transaction(id, steps, id, id + random.int(12))
  })
}

/** The definition of each dependency between two transactions, without the checker's junctions. */
function mustPrecede(one: Transaction, other: Transaction, all: readonly Transaction[]): boolean {
  const readOf = ({ output }: Transaction, key: number): unknown =>
    output.find(([kind, name]) => kind === 'r' && name === key)?.[2]
  const appends = ({ output }: Transaction, key: number) =>
    output.some(([kind, name]) => kind === 'append' && name === key)
  const has = (read: unknown, { id }: Transaction) => Array.isArray(read) && read.includes(id)
  const showsOrder = (read: unknown) =>
    Array.isArray(read) && has(read, one) && !has(read.slice(0, read.indexOf(one.id)), other)
  const isOrderedBy = (key: number): boolean =>
    has(readOf(other, key), one) ||
    (appends(other, key) && readOf(one, key) !== undefined && !has(readOf(one, key), other)) ||
    (appends(other, key) && all.some((each) => showsOrder(readOf(each, key))))
  return one !== other && (one.returnMs < other.callMs || [0, 1, 2, 3].some(isOrderedBy))
}

function shortestCycleLength(all: readonly Transaction[]): number {
  let paths = all.map((start) => ({ start, ends: [start] }))
  for (let length = 1; length <= all.length; length += 1) {
    paths = paths.map(({ start, ends }) => ({
      start,
      ends: all.filter((next) => ends.some((end) => mustPrecede(end, next, all))),
    }))
    if (paths.some(({ start, ends }) => ends.includes(start))) return length
  }
  return Infinity
}

t.test('a cycle has the fewest transactions that any cycle has', async (t) => {
  const random = seededRandom(1n)
  const lengths = new Set<number>()
  for (let round = 0; round < runs(2000); round += 1) {
    const history = generate(random)
    const decision = decideLists(history)
    const reason = decision && 'reason' in decision ? decision.reason : undefined
    if (reason?.includes('before the same transaction appends it')) continue
    const length = reason?.split(', which ').length ?? Infinity
    lengths.add(length)
    if (length !== shortestCycleLength(history)) t.fail(`${reason} in ${JSON.stringify(history)}`)
  }
  t.ok(
    [2, 3, Infinity].every((length) => lengths.has(length)),
    [...lengths].join(),
  )
})

t.test('a stale read is explained by two transactions, however many lie between them', async (t) => {
  const elements = Array.from({ length: 5000 }, (_, id) => id)
  const history = [
    transaction(0, [['append', 'x', 0]]),
    ...elements.map((id) => transaction(id + 1, [['append', 'y', id]])),
    transaction(5001, [
      ['r', 'x', null],
      ['r', 'y', elements],
    ]),
  ]
  t.match(decideLists(history), {
    reason: /cycle: #5001 missed the append to "x" of #0, which returned before the call of #5001$/,
    conflict: { length: 2 },
  })
})

t.test('an early append that timed out does not make the search for a cycle quadratic', async (t) => {
  const elements = Array.from({ length: 100_000 }, (_, at) => at + 1)
  const history = [
    { ...transaction(0, [['append', 'y', 0]], 0, Infinity), output: undefined },
    ...elements.map((id) => transaction(id, [['append', 'y', id]])),
    transaction(100_001, [['r', 'y', elements]]),
    transaction(100_002, [['append', 'x', 0]]),
    transaction(100_003, [['r', 'x', null]]),
  ]
  const before = process.cpuUsage()
  t.match(decideLists(history), { reason: /#100003 missed the append to "x" of #100002/ })
  t.ok(process.cpuUsage(before).user < 10_000_000, 'a quadratic search takes minutes')
})

t.test('memoryBytes counts the steps of large transactions', async (t) => {
  const steps = (id: number) => Array.from({ length: 100 }, (_, key): ListStep => ['append', key, id])
  const history = Array.from({ length: 500 }, (_, id) => transaction(id, steps(id)))
  t.equal(checkAgainstModel(history, models.listAppend(), { memoryBytes: 1_000_000 }).result, 'unknown')
  t.equal(checkAgainstModel(history, models.listAppend(), { memoryBytes: 3_000_000 }).result, 'held')
})
