import t from 'tap'
import { sleep } from '../../lib/platform/clock.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import type { MemberStatus } from '../../store/client/index.ts'
import { verdictOf } from '../checkers/verdict.ts'
import { verdictText } from '../report/run-text.ts'
import { type CheckPlan, runCheck } from './run-check.ts'
import { sequences } from './sequences.ts'
import { withSimulatedMembers } from './simulated-members.fixture.ts'
import type { CheckSubject } from './subject.ts'

const timeout = 300_000
t.setTimeout(timeout)

function check(
  plan: Partial<CheckPlan>,
  adapt?: (subject: CheckSubject, platform: Platform) => CheckSubject,
) {
  return withSimulatedMembers({}, (platform, subject) =>
    runCheck(platform, adapt?.(subject, platform) ?? subject, {
      families: [],
      timeMs: 1_000,
      clients: 1,
      seed: 1,
      command: '',
      signal: new AbortController().signal,
      onInjection: () => {},
      onProgress: () => {},
      onWarning: () => {},
      ...plan,
    }),
  )
}

function reporting(change: Partial<MemberStatus>): (subject: CheckSubject) => CheckSubject {
  return (subject) => ({
    ...subject,
    connect: (member) => {
      const client = subject.connect(member)
      const statuses = client.status.bind(client)
      client.status = async (options) =>
        (await statuses(options)).map((one) =>
          one.status ? { ...one, status: { ...one.status, ...change } } : one,
        )
      return client
    },
  })
}

t.test('correct members pass every sequence at its first attempt', { timeout }, async (t) => {
  const titles: string[] = []
  const { verdict, misses } = await check({
    families: ['kill', 'partition', 'delay', 'clock', 'slow-disk'],
    timeMs: 27_500,
    onSequence: (title) => titles.push(title),
  })
  t.same(verdict, { result: 'held', violations: [], doubts: [] })
  const playable = sequences.filter(({ needs }) => !needs.includes('power-cut'))
  t.same({ titles, misses }, { titles: playable.map(({ title }) => title), misses: [] })
})

t.test(
  'a fork, a second leader or a crash is a violation although no client notices',
  { timeout },
  async (t) => {
    const cases = [
      [reporting({ alarms: ['memberID:1 alarm:CORRUPT '] }), /histories or data differ/],
      [reporting({ role: 'leader' }), /were leaders in term/],
      [
        (subject: CheckSubject, { clock }: Platform) => ({
          ...subject,
          crashes: async () => (clock.monotonicMs() > 1_200 ? ['m1 exited'] : []),
        }),
        /m1 exited/,
      ],
    ] as const
    for (const [adapt, message] of cases)
      t.match((await check({}, adapt)).verdict, { result: 'violated', violations: [{ message }] })
  },
)

t.test(
  'faults that hit nothing are reported, and so is the sequence that needed them',
  { timeout },
  async (t) => {
    const waits = new Set<string | undefined>()
    const onProgress: CheckPlan['onProgress'] = ({ waitingFor }) => waits.add(waitingFor)
    const run = await check(
      { families: ['partition'], timeMs: 6_300, clients: 0, onProgress },
      (subject) => ({
        ...subject,
        impair: async () => undefined,
      }),
    )
    t.match(run.misses, [
      { message: /hit nothing.*partition leader/ },
      { message: /not tested: a member lags.*to lose its leader/ },
    ])
    t.equal(run.verdict.result, 'unknown')
    t.match(run.untested?.at(-1), /^a member lags/)
    t.match(
      verdictText({ ...run, verdict: verdictOf([]) }),
      /^ ✓ held.*; 4 sequences of faults were not tested\n/,
    )
    t.match([...waits].join(), /to lose its leader/)
  },
)

t.test('random faults are played although slow faults have used up the time', { timeout }, async (t) => {
  const slow = (subject: CheckSubject, { clock }: Platform): CheckSubject => ({
    ...subject,
    act: (...args) => sleep(clock, 3_000).then(() => subject.act(...args)),
  })
  const { strikes, misses } = await check({ families: ['pause'], timeMs: 8_200 }, slow)
  t.same([strikes.length, misses], [3, []])
})

t.test('a check ends soon after a violation that only its history shows', { timeout }, async (t) => {
  const { verdict, history } = await check({ families: ['partition'], timeMs: 60_000, reads: 'serializable' })
  t.equal(verdict.result, 'violated')
  t.ok(history.operations.every(({ callMs }) => callMs < 15_000))
})

t.test('a member that halts after the last fault is not awaited for a minute', { timeout }, async (t) => {
  const { verdict, history } = await check({}, (subject, { clock }) => {
    clock.setTimer(1_000, () => {
      void subject.act('kill', 'm1')
    })
    return { ...subject, crashes: async () => (clock.monotonicMs() > 8_000 ? ['m1 exited'] : []) }
  })
  t.match(verdict.violations.map(({ message }) => message).join(), /m1 exited/)
  t.ok(history.operations.every(({ callMs }) => callMs < 20_000))
})
