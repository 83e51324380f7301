import t from 'tap'
import { ProgressRecord } from './progress-record.ts'

void t.test('work that was in flight at a fault does not end its gap', async (t) => {
  const record = new ProgressRecord()
  const track = record.add('bind')
  track.succeed(900, 1010)
  t.has(record.gaps(1000, 3000), [{ gapMs: 1990, resumedMs: undefined }])
  track.succeed(1050, 4000)
  t.has(record.gaps(1000, 4100), [{ gapMs: 2990, resumedMs: 4000 }])
  track.succeed(4050, 9000)
  t.has(record.gaps(1000, 9000), [{ gapMs: 5000, resumedMs: 4000 }], 'a later gap has another cause')
})

void t.test('a working connection does not hide a stalled one', async (t) => {
  const record = new ProgressRecord()
  record.add('write').succeed(400, 500)
  record.add('write').lastError = 'reset'
  t.same(record.gaps(0, 600), [
    { kind: 'write', gapMs: 600, fromMs: 0, resumedMs: undefined, lastError: 'reset' },
  ])
})
