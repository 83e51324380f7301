import t from 'tap'
import { PodLog } from './pod-log.ts'

t.test('a flood is bounded, is reported, and leaves the rare line', async (t) => {
  const log = new PodLog('pod/db-0')
  for (let atMs = 0; atMs < 10_000; atMs += 1)
    log.add(atMs, atMs === 3000 ? '\u001b[31mpromoted\u0007' : `request ${atMs}`)
  log.add(10_000, 'x'.repeat(100_000))
  const texts = log.events.filter((event) => 'text' in event).map((event) => event.text)
  t.ok(texts.length <= 2001 && texts.every(({ length }) => length <= 500))
  t.match(texts[0], `${(10_002 - texts.length).toLocaleString('en')} lines are omitted`)
  t.ok(texts.includes('promoted'))
})

t.test('the last lines are kept, although they repeat', async (t) => {
  const log = new PodLog('pod/db-0')
  for (let atMs = 0; atMs <= 2000; atMs += 1) log.add(atMs, `waiting ${atMs}`)
  t.match(log.events.slice(-2), [{ text: 'waiting 1999' }, { text: 'waiting 2000' }])
})

t.test('a long JSON line keeps its level and message', async (t) => {
  const log = new PodLog('pod/db-0')
  log.add(0, JSON.stringify({ query: 'x'.repeat(900), level: 'error', msg: 'no disk' }))
  t.match(log.events, [{ text: /^\{"level":"error","message":"no disk","query":"x+…$/ }])
})
