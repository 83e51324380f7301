import t from 'tap'
import { sometimes, startCounting } from './coverage.ts'
import { overrideTunables, tunable } from './tunable.ts'

t.test('a limit has its production value unless the simulation chooses another', (t) => {
  const chosen = tunable('chosen', 100, [0])
  const other = tunable('other', 200, [1])
  overrideTunables((name, [small]) => (name === 'chosen' ? small : undefined))
  t.same([chosen(), other()], [0, 200])
  overrideTunables(undefined)
  t.same([chosen(), other()], [100, 200])
  t.end()
})

t.test('a coverage counter counts only after counting has started, and only if its condition holds', (t) => {
  sometimes('early')
  const counts = startCounting()
  for (const condition of [true, false, true]) sometimes('late', condition)
  t.same([...counts], [['late', 2]])
  t.end()
})
