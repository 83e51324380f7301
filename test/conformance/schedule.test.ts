import t from 'tap'
import { planSchedule, runTestSchedule } from './schedule.ts'

void t.test('long tests come first and alone, and short ones share a process', async (t) => {
  const seconds = { a: 1, b: 300, c: 40, d: 1 }
  const earlier = Object.entries(seconds).map(([test, seconds]) => ({
    test,
    seconds,
    verdict: 'passed' as const,
  }))
  const tests = ['a', 'b', 'c', 'd', 'new'].map((name) => ({ name, isSerial: name === 'd' }))
  t.same(planSchedule(tests, earlier), { parallel: [['b'], ['c', 'new', 'a']], serial: [['d']] })
})

void t.test('every batch runs once, and a serial one has its cluster to itself', async (t) => {
  const batches = (prefix: string) => Array.from({ length: 7 }, (_, i) => [`${prefix}${i}`])
  const schedule = { parallel: batches('p'), serial: batches('s') }
  const clusters = [new Set<string>(), new Set<string>()]
  const seen: string[][] = []
  await runTestSchedule(schedule, { clusters, processes: 3 }, async (running, [name = '']) => {
    seen.push([...running.add(name)])
    await Promise.resolve()
    running.delete(name)
  })
  t.same(seen.map((names) => names.at(-1)).sort(), [...schedule.parallel, ...schedule.serial].flat())
  t.equal(Math.max(...seen.map((names) => names.length)), 3)
  t.same(
    seen.filter((names) => names.length > 1 && names.some((name) => name.startsWith('s'))),
    [],
  )
})
