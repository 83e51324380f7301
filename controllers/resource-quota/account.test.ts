import fc from 'fast-check'
import t from 'tap'
import type { ResourceQuota, Unsaved } from '../../lib/api/persisted.ts'
import { persisted, persistedMeta } from '../../lib/api/testing/persisted-meta.ts'
import { runs } from '../../lib/platform/testing/runs.ts'
import { epochMs, podOf } from '../testing/objects.ts'
import { type CountedObject, QuotaAccount } from './account.ts'

const subject = { group: '', resource: 'pods' }
const podNamed = (name: string, more: Partial<Parameters<typeof podOf>[0]> = {}): CountedObject => ({
  subject,
  object: { ...podOf({ name, ...more }) },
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

const open = { nowMs: epochMs, isSettled: false }

t.test('a new quota counts existing objects, and a deleted object is refunded once', (t) => {
  const pods = [podNamed('a'), podNamed('b'), podNamed('c', { phase: 'Succeeded' })]
  const account = new QuotaAccount(pods, epochMs)
  const first = account.plan(quotaWith(undefined), pods, open)
  t.same(first.status, { hard: { pods: '10' }, used: { pods: '2' } })
  account.settle(first.credit)
  const [a = podNamed('a'), b = podNamed('b')] = pods
  t.ok(account.changed(quotaWith('2'), a, podNamed('a', { phase: 'Failed' })))
  t.notOk(account.changed(quotaWith('2'), podNamed('a', { phase: 'Failed' }), undefined))
  const second = account.plan(quotaWith('2'), [b], open)
  t.equal(second.status.used?.['pods'], '1')
  account.settle(second.credit)
  t.equal(account.plan(quotaWith('1'), [b], open).status.used?.['pods'], '1')
  t.end()
})

t.test('a charge without an object is refunded only when no write is in flight', (t) => {
  const account = new QuotaAccount([], epochMs)
  const early = account.plan(quotaWith('1'), [], open)
  t.same([early.status.used?.['pods'], early.isOpen], ['1', true])
  t.equal(account.plan(quotaWith('1'), [], { ...open, isSettled: true }).status.used?.['pods'], '0')
  t.end()
})

t.test('a pod past its grace period is refunded, and not again when it is deleted', (t) => {
  const { subject: _, object } = podNamed('stuck', { deleted: true })
  const metadata = { ...object.metadata, deletionGracePeriodSeconds: 30 }
  const stuck: CountedObject = { subject, object: { ...object, metadata } }
  const account = new QuotaAccount([stuck], epochMs)
  t.equal(account.plan(quotaWith('1'), [stuck], open).status.used?.['pods'], '1')
  const late = account.plan(quotaWith('1'), [stuck], { ...open, nowMs: epochMs + 31_000 })
  t.equal(late.status.used?.['pods'], '0')
  account.settle(late.credit)
  t.notOk(account.changed(quotaWith('0'), stuck, undefined))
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
  readonly inFlight: string[] = []
  readonly account = new QuotaAccount([], epochMs)
  #names = 0

  step(action: string): void {
    const [first] = this.stored.keys()
    if (action === 'charge' && this.used < this.hard) {
      this.used += 1
      this.version += 1
      this.#names += 1
      this.inFlight.push(`p${this.#names}`)
    } else if (action === 'write') {
      const name = this.inFlight.shift()
      if (name !== undefined) this.#put(name)
    } else if (action === 'fail') this.inFlight.shift()
    else if (action === 'delete' && first !== undefined) this.#remove(first)
    else if (action === 'see') this.news.shift()?.()
    else if (action === 'sync') this.sync(false)
    if (this.used < this.stored.size + this.inFlight.length) throw new Error('the quota may be exceeded')
  }

  sync(isSettled: boolean): void {
    const quota = quotaWith(String(this.used))
    const plan = this.account.plan(quota, [...this.cached.values()], { nowMs: epochMs, isSettled })
    this.used = Number(plan.status.used?.['pods'])
    this.account.settle(plan.credit)
  }

  #put(name: string): void {
    const object = podNamed(name)
    this.stored.set(name, object)
    this.news.push(() => this.cached.set(name, object))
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

t.test('the quota is never exceeded with any cache lag, and usage converges', (t) => {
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
  )
  fc.assert(
    fc.property(fc.array(actions, { maxLength: 200 }), (steps) => {
      const model = new Model()
      for (const step of steps) model.step(step)
      while (model.inFlight.length > 0) model.step('write')
      while (model.news.length > 0) model.step('see')
      model.sync(true)
      if (model.used !== model.stored.size) throw new Error(`${model.used} for ${model.stored.size}`)
    }),
    { numRuns: runs(300) },
  )
  t.end()
})
