import t from 'tap'
import { termRecordOf, withoutTermRecord, withTermRecord } from '../../api/coordination/leader-term.ts'
import type { Lease } from '../../api/types.ts'
import { assert } from '../../platform/assert.ts'
import { type CandidateEvent, canRelease, newCandidate, stepCandidacy } from './candidate.ts'
import { leaderElectionTimings } from './lease-timing.ts'
import { leasesFor } from './lease-writes.ts'

const timing = { configured: leaderElectionTimings, renewsWithinMs: () => 2000, isPrompt: () => true }
const config = { ...leaderElectionTimings, identity: 'c1', processId: 'p', takesOverEarly: true, timing }
const free: Lease = { apiVersion: 'coordination.k8s.io/v1', kind: 'Lease', metadata: { name: 'test' } }
const heldBy = (holderIdentity: string, renewsWithinMs?: number): Lease =>
  withTermRecord(
    { ...free, spec: { holderIdentity, leaseDurationSeconds: 15 } },
    { id: 'q.1', renewsWithinMs },
  )

/** A candidate, and the Lease as it has seen it since time 0. */
class Script {
  candidate = newCandidate
  lease: Lease
  nowMs = 0
  canFence = true
  slowdown = 1

  constructor(lease: Lease) {
    this.lease = lease
  }

  get seen() {
    return { lease: this.lease, record: termRecordOf(this.lease), changedMs: 0 }
  }

  step(event: CandidateEvent) {
    this.candidate = stepCandidacy(config, this.candidate, event, this.nowMs)
    return this.candidate.role
  }

  acquire(suspected?: Lease) {
    return this.step({ kind: 'acquire', seen: this.seen, suspected, slowdown: 1, canFence: this.canFence })
  }

  send() {
    const { role } = this.candidate
    assert(role.kind === 'claimant' || role.kind === 'holder', role.kind)
    const now = { sentMs: this.nowMs, wallMs: this.nowMs, slowdown: this.slowdown, canFence: this.canFence }
    const write = { ...now, lease: leasesFor(config, role, this.lease, now).lease }
    this.step({ kind: 'sent', write })
    return write
  }

  write({ tookMs = 0, admit = (lease: Lease) => lease } = {}) {
    const write = this.send()
    this.nowMs += tookMs
    this.lease = admit(write.lease)
    return this.step({ kind: 'stored', write, stored: this.lease })
  }
}

function leading(): Script {
  const script = new Script(free)
  script.acquire()
  script.write()
  return script
}

t.test("another's Lease is acquired when it has expired, or early if its holder is suspected", async (t) => {
  const script = new Script(heldBy('c2', 2000))
  script.nowMs = 14_999
  t.equal(script.acquire().kind, 'standby')
  t.equal(script.acquire(heldBy('c2', 2000)).kind, 'standby', 'the suspicion was of another version')
  t.match(script.acquire(script.lease), { kind: 'claimant', term: { waitsUntilMs: 15_000 } })
  script.step({ kind: 'failed' })
  script.nowMs = 15_000
  t.match(script.acquire(), { kind: 'claimant', term: { id: 'p.2', waitsUntilMs: 0 } })
  const unpromised = new Script(heldBy('c2'))
  t.throws(() => unpromised.acquire(unpromised.lease), /promises to fence/)
})

t.test(
  'a write that takes longer than the renew deadline begins no term, and the next does not wait',
  async (t) => {
    const script = new Script(free)
    script.acquire()
    t.equal(script.write({ tookMs: 10_000 }).kind, 'standby')
    t.equal(script.acquire().kind, 'claimant')
  },
)

t.test('a process takes the Lease of its identity only until it has led', async (t) => {
  t.equal(new Script(heldBy('c1')).acquire().kind, 'claimant')
  const script = leading()
  for (const kind of ['end', 'released', 'rested'] as const) script.step({ kind })
  script.lease = heldBy('c1')
  t.equal(script.acquire().kind, 'standby')
})

t.test('a term that waits for its predecessor does not release the Lease', async (t) => {
  const script = new Script(heldBy('c2', 2000))
  script.acquire(script.lease)
  script.write({ admit: withoutTermRecord })
  script.step({ kind: 'end' })
  t.same(
    [14_999, 15_000].map((nowMs) => canRelease(script.candidate, script.seen, nowMs)),
    [false, true],
  )
})

t.test(
  'a term fences until its promise is withdrawn, and promises again a duration after it resumes',
  async (t) => {
    const script = leading()
    script.canFence = false
    script.send()
    t.match(script.step({ kind: 'failed' }), { term: { mode: { kind: 'fenced' } } })
    t.match(script.write(), { term: { mode: { kind: 'unfenced' } } })
    script.canFence = true
    const promises = [0, 14_999, 15_000].map((nowMs) => {
      script.nowMs = nowMs
      script.write()
      return script.seen.record?.renewsWithinMs !== undefined
    })
    t.same(promises, [false, false, true])
  },
)

t.test('a write that shortens the Lease shortens the term as soon as it is sent', async (t) => {
  const script = leading()
  script.slowdown = 11
  t.match(script.write(), { expiresMs: 30_000, periodMs: 4000 })
  script.slowdown = 1
  script.send()
  t.match(script.candidate.role, { expiresMs: 10_000 })
})

t.test('a holder resigns at the second renewal in a row with an obstacle', async (t) => {
  const script = leading()
  const roles = ['a', undefined, 'b', 'c'].map((obstacle) => script.step({ kind: 'checked', obstacle }))
  t.match(roles.slice(2), [{ kind: 'holder' }, { kind: 'resting', resignation: 'c', untilMs: 6000 }])
  t.throws(() => script.step({ kind: 'started' }), /a resting candidate gets no event "started"/)
})
