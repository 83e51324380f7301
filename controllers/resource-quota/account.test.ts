import * as fc from 'fast-check'
import t from 'tap'
import type { ResourceQuota, Unsaved } from '../../lib/api/persisted.ts'
import { persisted, persistedMeta } from '../../lib/api/testing/persisted-meta.ts'
import { runs } from '../../lib/platform/testing/runs.ts'
import { epochMs, testPod } from '../testing/objects.ts'
import { type CountedObject, QuotaAccount } from './account.ts'
import { settleMs } from './lost-charges.ts'
import { formatApiTime } from '../../lib/api/meta/time.ts'

const subject = { group: '', resource: 'pods' }
const podNamed = (name: string, more: Partial<Parameters<typeof testPod>[0]> = {}): CountedObject => ({
  subject,
  object: { ...testPod({ name, ...more }) },
})

function quotaWith(used: string | undefined): ResourceQuota {
  const metadata = persistedMeta({ name: 'q', namespace: 'default' })
  const hard = { pods: '10' }
  const status = used === undefined ? {} : { hard, used: { pods: used } }
  return persisted<Unsaved<ResourceQuota>>({
    apiVersion: 'v1',
    kind: 'ResourceQuota',
    metadata,
    spec: { hard },
    status,
  })
}

const at = (afterMs: number) => ({ wallMs: epochMs + afterMs, monotonicMs: afterMs, isCounted: () => true })

t.test('a new quota counts existing objects, and a deleted object is refunded once', (t) => {
  const pods = [podNamed('a'), podNamed('b'), podNamed('c', { phase: 'Succeeded' })]
  const account = new QuotaAccount(pods, epochMs)
  const first = account.plan({ quota: quotaWith(undefined), objects: pods, ...at(0) })
  t.same(first.status, { hard: { pods: '10' }, used: { pods: '2' } })
  account.settle(first.credit)
  const [a = podNamed('a'), b = podNamed('b')] = pods
  t.ok(account.changed(quotaWith('2'), a, podNamed('a', { phase: 'Failed' })))
  t.notOk(account.changed(quotaWith('2'), podNamed('a', { phase: 'Failed' }), undefined))
  const second = account.plan({ quota: quotaWith('2'), objects: [b], ...at(0) })
  t.equal(second.status.used?.['pods'], '1')
  account.settle(second.credit)
  t.equal(account.plan({ quota: quotaWith('1'), objects: [b], ...at(0) }).status.used?.['pods'], '1')
  t.end()
})

t.test('a charge without an object is refunded only when no write is in flight', (t) => {
  const account = new QuotaAccount([], epochMs)
  const early = account.plan({ quota: quotaWith('1'), objects: [], ...at(0) })
  t.same([early.status.used?.['pods'], early.isOpen], ['1', true])
  t.equal(account.plan({ quota: quotaWith('1'), objects: [], ...at(settleMs) }).status.used?.['pods'], '0')
  t.end()
})

t.test('a pod past its grace period is refunded, and not again when it is deleted', (t) => {
  const { subject: _, object } = podNamed('stuck', { deleted: true })
  const metadata = { ...object.metadata, deletionGracePeriodSeconds: 30 }
  const stuck: CountedObject = { subject, object: { ...object, metadata } }
  const account = new QuotaAccount([stuck], epochMs)
  t.equal(account.plan({ quota: quotaWith('1'), objects: [stuck], ...at(0) }).status.used?.['pods'], '1')
  const late = account.plan({ quota: quotaWith('1'), objects: [stuck], ...at(31_000) })
  t.equal(late.status.used?.['pods'], '0')
  account.settle(late.credit)
  t.notOk(account.changed(quotaWith('0'), stuck, undefined))
  t.end()
})

for (const wasReleased of [false, true])
  t.test(
    `a pod that a snapshot still shows is refunded once, ${wasReleased ? 'before' : 'at'} its deletion`,
    (t) => {
      const { object } = podNamed('stuck', { deleted: true })
      const metadata = { ...object.metadata, deletionGracePeriodSeconds: 30 }
      const stuck: CountedObject = { subject, object: { ...object, metadata } }
      const account = new QuotaAccount([stuck], epochMs)
      // One more pod has been charged, and is not in the snapshot.
      const inventory = { quota: quotaWith('2'), objects: [stuck], ...at(31_000) }
      if (wasReleased) account.plan(inventory)
      account.changed(inventory.quota, stuck, undefined)
      t.equal(account.plan(inventory).status.used?.['pods'], '1')
      t.end()
    },
  )

t.test('the usage of a kind that cannot be read stays, and its refund waits', (t) => {
  const account = new QuotaAccount([], epochMs)
  account.changed(quotaWith('2'), podNamed('a'), undefined)
  const blind = account.plan({ quota: quotaWith('2'), objects: [], ...at(0), isCounted: () => false })
  t.same([blind.status.used, blind.credit.size], [{ pods: '2' }, 0])
  t.same(account.plan({ quota: quotaWith('2'), objects: [podNamed('b')], ...at(0) }).status.used, {
    pods: '1',
  })
  t.end()
})

/** Models the store, quota admission and a lagging cache around a QuotaAccount. */
class Model {
  readonly hard = 3
  used = 0
  version = 0
  readonly stored = new Map<string, CountedObject>()
  readonly cached = new Map<string, CountedObject>()
  readonly news: (() => void)[] = []
  readonly inFlight: { name: string; chargedMs: number }[] = []
  nowMs = 0
  readonly account = new QuotaAccount([], epochMs)
  #names = 0

  step(action: string): void {
    const [first] = this.stored.keys()
    if (action === 'charge' && this.used < this.hard) {
      this.used += 1
      this.version += 1
      this.#names += 1
      this.inFlight.push({ name: `p${this.#names}`, chargedMs: this.nowMs })
    } else if (action === 'write') {
      const write = this.inFlight.shift()
      if (write) this.#put(write.name, write.chargedMs)
    } else if (action === 'fail') {
      this.inFlight.shift()
    } else if (action === 'delete' && first !== undefined) {
      this.#remove(first)
    } else if (action === 'see') {
      this.news.shift()?.()
    } else if (action === 'sync') {
      this.sync()
    } else if (action === 'wait') {
      this.wait(settleMs / 4)
    }
    if (this.used < this.stored.size + this.inFlight.length) throw new Error('the quota may be exceeded')
  }

  /** Every write ends within `settleMs`, and a plan at a later time has a current cache. */
  wait(delayMs: number): void {
    this.nowMs += delayMs
    while (this.nowMs - (this.inFlight[0]?.chargedMs ?? Infinity) >= settleMs) this.step('write')
    while (this.news.length > 0) this.step('see')
    this.version += 1
    this.sync(this.version)
  }

  sync(revision = 0): void {
    const stored = quotaWith(String(this.used))
    const quota = { ...stored, metadata: { ...stored.metadata, resourceVersion: String(revision) } }
    const plan = this.account.plan({ quota, objects: [...this.cached.values()], ...at(this.nowMs) })
    this.used = Number(plan.status.used?.['pods'])
    this.account.settle(plan.credit)
  }

  #put(name: string, chargedMs: number): void {
    this.version += 1
    const pod = testPod({ name })
    const resourceVersion = String(this.version)
    const metadata = {
      ...pod.metadata,
      resourceVersion,
      creationTimestamp: formatApiTime(epochMs + chargedMs),
    }
    const object = { subject, object: { ...pod, metadata } }
    this.stored.set(name, object)
    this.news.push(() => {
      this.cached.set(name, object)
      this.account.changed(quotaWith(String(this.used)), undefined, object)
    })
  }

  #remove(name: string): void {
    this.stored.delete(name)
    this.news.push(() => {
      const known = this.cached.get(name)
      this.cached.delete(name)
      if (known) this.account.changed(quotaWith(String(this.used)), known, undefined)
    })
  }
}

t.test('the quota is never exceeded with any cache lag, and usage converges', async (t) => {
  const actions = fc.constantFrom(
    'charge',
    'charge',
    'write',
    'write',
    'fail',
    'delete',
    'see',
    'see',
    'sync',
    'wait',
  )
  await t.resolves(
    fc.assert(
      fc.property(fc.array(actions, { maxLength: 200 }), (steps) => {
        const model = new Model()
        for (const step of steps) model.step(step)
        while (model.inFlight.length > 0) model.step('write')
        for (let round = 0; round < 3; round += 1) model.wait(settleMs)
        if (model.used !== model.stored.size) throw new Error(`${model.used} for ${model.stored.size}`)
      }),
      { numRuns: runs(300) },
    ),
  )
})

t.test('a lost charge is written off although a write is in flight at every moment', (t) => {
  const model = new Model()
  for (const step of ['charge', 'fail', 'charge']) model.step(step)
  for (let round = 0; round < 10; round += 1) {
    model.nowMs += 1000
    for (const step of ['charge', 'write', 'delete', 'wait']) model.step(step)
  }
  t.same([model.used, model.inFlight.length], [1, 1])
  t.end()
})
