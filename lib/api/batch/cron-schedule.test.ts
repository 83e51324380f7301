import * as fc from 'fast-check'
import t from 'tap'
import { runs } from '../../platform/testing/runs.ts'
import { CronError, nextCronTime, parseCron } from './cron-schedule.ts'
import { findTimeZone } from './time-zone.ts'

const zone = (name: string) => {
  const found = findTimeZone(name)
  if (!found) throw new Error(name)
  return found
}

t.test('schedules follow cron semantics', (t) => {
  const next = (text: string, after: string) => {
    const ms = nextCronTime(parseCron(text), Date.parse(after))
    return ms === undefined ? undefined : new Date(ms).toISOString()
  }
  t.equal(next('*/15 * * * *', '2026-01-01T00:00:00Z'), '2026-01-01T00:15:00.000Z')
  t.equal(next('0 0 29 2 *', '2026-01-01T00:00:00Z'), '2028-02-29T00:00:00.000Z')
  t.equal(next('0 12 * * mon-fri', '2026-01-02T12:00:00Z'), '2026-01-05T12:00:00.000Z')
  const both = 'day or weekday, when both are given'
  t.equal(next('0 0 1 * 1', '2026-01-02T00:00:00Z'), '2026-01-05T00:00:00.000Z', both)
  t.equal(
    next('0 0 */2 * 1', '2026-01-01T00:00:00Z'),
    '2026-01-03T00:00:00.000Z',
    'a step does not count as a wildcard',
  )
  t.equal(next('@hourly', '2026-01-01T00:00:30Z'), '2026-01-01T01:00:00.000Z')
  t.equal(next('@every 1h30m', '2026-01-01T00:00:00Z'), '2026-01-01T01:30:00.000Z')
  t.equal(next('@every 0.5m', '2026-01-01T00:00:00.7Z'), '2026-01-01T00:00:30.000Z')
  t.equal(
    next('@every 10ms', '2026-01-01T00:00:00Z'),
    '2026-01-01T00:00:01.000Z',
    'the minimum interval is one second',
  )
  t.equal(next('0 0 31 2 *', '2026-01-01T00:00:00Z'), undefined)
  const wrong = ['', '* * * *', '60 * * * *', '* * * * 8', '5-1 * * * *', '*/0 * * * *', '@noon', 'a * * * *']
  for (const text of [...wrong, '@every x', '@every 5', '@every 5m!']) {
    t.throws(() => parseCron(text), CronError, text)
  }
  t.end()
})

// New York time jumps from 2:00 to 3:00 on 2012-03-11 and from 2:00 to 1:00 on 2012-11-04. The cases come
// from the tests of github.com/robfig/cron, which Kubernetes uses.
for (const [after, schedule, expected] of [
  ['2012-03-11T00:00:00-05:00', '30 2 11 3 *', '2013-03-11T02:30:00-04:00'],
  ['2012-03-11T01:00:00-05:00', '0 * * * *', '2012-03-11T03:00:00-04:00'],
  ['2012-03-11T01:00:00-05:00', '0 1 * * *', '2012-03-12T01:00:00-04:00'],
  ['2012-03-11T00:00:00-05:00', '0 2 * * *', '2012-03-12T02:00:00-04:00'],
  ['2012-11-04T00:00:00-04:00', '30 2 4 11 *', '2012-11-04T02:30:00-05:00'],
  ['2012-11-04T01:45:00-04:00', '30 1 4 11 *', '2012-11-04T01:30:00-05:00'],
  ['2012-11-04T01:00:00-04:00', '0 * * * *', '2012-11-04T01:00:00-05:00'],
  ['2012-11-04T01:00:00-05:00', '0 * * * *', '2012-11-04T02:00:00-05:00'],
  ['2012-11-04T00:00:00-04:00', '0 1 * * *', '2012-11-04T01:00:00-04:00'],
  ['2012-11-04T01:00:00-04:00', '0 1 * * *', '2012-11-04T01:00:00-05:00'],
  ['2012-11-04T01:00:00-05:00', '0 1 * * *', '2012-11-05T01:00:00-05:00'],
] as const) {
  t.test(`in New York, the next run of "${schedule}" after ${after} is ${expected}`, (t) => {
    const found = nextCronTime(parseCron(schedule), Date.parse(after), zone('America/New_York'))
    t.equal(found, Date.parse(expected))
    t.end()
  })
}

t.test('the next run is the first matching local time, including across DST transitions', async (t) => {
  const zones = ['UTC', 'America/New_York', 'Australia/Lord_Howe', 'America/Sao_Paulo', 'Asia/Kolkata']
  const fields = fc.record({
    minute: fc.constantFrom('*/20', '0', '30', '50'),
    hour: fc.constantFrom('*', '0', '1', '2', '3', '23'),
  })
  // The reference scans in ten-minute steps, starting near each zone's DST transitions in 2017.
  const starts = [
    '2017-03-12T04:00Z',
    '2017-11-05T03:00Z',
    '2017-04-01T12:00Z',
    '2017-10-14T23:00Z',
    '2017-02-18T22:00Z',
  ]
  const time = fc.tuple(fc.constantFrom(...starts), fc.integer({ min: 0, max: 100 }))
  await t.resolves(
    fc.assert(
      fc.property(fc.constantFrom(...zones), fields, time, (name, { minute, hour }, [start, steps]) => {
        const schedule = parseCron(`${minute} ${hour} * * *`)
        const offsetAt = zone(name)
        const afterMs = Date.parse(start) + steps * 600_000
        const found = nextCronTime(schedule, afterMs, offsetAt)
        if (schedule.kind !== 'fields') throw new Error('fields')
        let ms = afterMs + 600_000
        for (; ms < afterMs + 3 * 86_400_000; ms += 600_000) {
          const local = new Date(ms + offsetAt(ms))
          if (schedule.minutes.has(local.getUTCMinutes()) && schedule.hours.has(local.getUTCHours())) break
        }
        if (found !== ms) throw new Error(`${found} instead of ${ms}`)
      }),
      { numRuns: runs(100) },
    ),
  )
})
