import t from 'tap'
import type { DashboardFrame } from '../../cluster/dashboard/protocol.ts'
import { defined } from '../../lib/platform/assert.ts'
import { type OfferedKind, offeredKinds } from './fault-choices.ts'
import { parseVisitorAction } from './script.ts'
import { Session } from './session.ts'

interface During {
  readonly frame: DashboardFrame
  /** The leader before the fault. */
  readonly leader: string
  readonly latencyMsMax: number
  readonly log: string
  /** Whether the run differs from one in which a fault of the same kind is too weak to have an effect. */
  readonly differsFrom: (fields: object) => Promise<boolean>
}

interface Case {
  readonly fields?: object
  /** The first letter of the target, which has the leader's number. Default `m`. */
  readonly on?: string
  readonly harm: (during: During) => boolean | Promise<boolean>
}

const hasNewLeader = ({ frame, leader }: During) => frame.leader !== null && frame.leader !== leader
const isSlow = ({ latencyMsMax }: During) => latencyMsMax > 80
const chance = { fields: { percent: 50 }, harm: ({ differsFrom }: During) => differsFrom({ percent: 0 }) }
const toleratesNothing = ({ frame }: During) => frame.toleratesLosing === 0

const cases: Record<OfferedKind, Case> = {
  kill: { harm: hasNewLeader },
  stop: { harm: hasNewLeader },
  pause: { harm: hasNewLeader },
  'power-off': { on: 'n', harm: hasNewLeader },
  'power-cut': { on: 'n', harm: hasNewLeader },
  isolate: { fields: { direction: 'outbound' }, harm: hasNewLeader },
  partition: { fields: { size: 1 }, harm: hasNewLeader },
  bridge: { harm: toleratesNothing },
  ring: { harm: ({ frame }) => frame.faults.length === 5 },
  cut: { fields: { to: 'm1' }, harm: ({ frame }) => Number(frame.members[0]?.lag) > 50 },
  delay: { fields: { delayMs: 50 }, harm: isSlow },
  drop: { fields: { percent: 60 }, harm: isSlow },
  duplicate: chance,
  reorder: chance,
  reset: { harm: ({ log }) => /^0\.5\d+ m\d info raft peer connected/m.test(log) },
  'stale-apiserver': { on: 'a', harm: ({ frame }) => frame.caches.some(({ staleMs }) => staleMs > 0) },
  'slow-disk': {
    fields: { delayMs: 100 },
    harm: ({ frame }) => frame.members.some(({ fsyncP99Ms }) => Number(fsyncP99Ms) >= 100),
  },
  'hung-disk': { harm: toleratesNothing },
  'full-disk': { harm: (during) => hasNewLeader(during) && /no space left/.test(during.log) },
  'disk-error': { harm: ({ log }) => /has exited.*EIO/.test(log) },
  'bit-flip': { harm: (during) => hasNewLeader(during) && /has exited/.test(during.log) },
  'clock-jump': {
    fields: { offsetMs: 3_600_000 },
    harm: ({ frame }) => frame.faults[0]?.kind === 'wrong-clock',
  },
  'clock-drift': {
    fields: { ratePercent: 10 },
    harm: ({ differsFrom }) => differsFrom({ ratePercent: 100 }),
  },
  'late-timers': { fields: { delayMs: 30 }, harm: ({ differsFrom }) => differsFrom({ delayMs: 0 }) },
  'transfer-leadership': { harm: hasNewLeader },
  defragment: { harm: ({ log }) => /reclaimed disk space/.test(log) },
}

async function inject(kind: OfferedKind, fields: object | undefined) {
  const machines = kind === 'ring' ? 5 : 3
  const session = new Session({ seed: 1, machines })
  session.start()
  await session.advance({ untilUs: 500_000, actions: [] })
  const lastFrame = () => defined(session.recording.frames.at(-1), 'a frame')
  const leader = String(lastFrame().leader)
  const fault = { kind, target: `${cases[kind].on ?? 'm'}${leader.slice(1)}`, ...fields }
  const action = parseVisitorAction({ type: 'fault', fault }, machines)
  const { traceHash } = await session.advance({ untilUs: 3_400_000, actions: [{ atUs: 500_000, ...action }] })
  return { session, leader, traceHash, lastFrame }
}

t.setTimeout(300_000)

for (const kind of offeredKinds)
  t.test(
    `${kind} does its harm, and the cluster recovers without a loss`,
    { timeout: 120_000 },
    async (t) => {
      const { session, leader, traceHash, lastFrame } = await inject(kind, cases[kind].fields)
      const { outcomes, faults } = await session.view(true)
      t.match(outcomes.get(0), { tone: 'plain' })
      const writes = session.recording.frames
        .flatMap(({ traffic }) => traffic.writes)
        .filter(({ atMs }) => atMs > 500)
      const during: During = {
        frame: lastFrame(),
        leader,
        latencyMsMax: Math.max(...writes.map(({ latencyMs }) => latencyMs)),
        log: String(session.logOf(leader).logs[0]?.text),
        differsFrom: async (fields) => (await inject(kind, fields)).traceHash !== traceHash,
      }
      t.ok(await cases[kind].harm(during), 'harm', {
        frame: JSON.stringify(during.frame.members),
        log: during.log.slice(-600),
      })
      const actions = faults.map(({ id }) => ({ atUs: 3_400_000, type: 'end-fault', id }) as const)
      const { failure } = await session.advance({ untilUs: 7_000_000, actions })
      t.equal(failure, undefined)
      t.same((await session.view(true)).faults, [])
      t.strictSame(lastFrame().faults, [])
      t.match(lastFrame(), {
        toleratesLosing: kind === 'ring' ? 2 : 1,
        traffic: { lost: 0, duplicated: 0 },
        verdict: { violation: null },
      })
    },
  )
