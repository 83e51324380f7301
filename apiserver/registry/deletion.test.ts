import t from 'tap'
import { findKind } from '../../lib/api/catalog.ts'
import { defined } from '../../lib/platform/assert.ts'
import { type DeletionOptions, isDeletable, planDeletion } from './deletion.ts'

const nowMs = Date.parse('2026-01-01T00:00:00Z')
const pods = defined(findKind('', 'v1', 'pods'), 'pods')
const namespaces = defined(findKind('', 'v1', 'namespaces'), 'namespaces')
const deployments = defined(findKind('apps', 'v1', 'deployments'), 'deployments')

const plain: DeletionOptions = {
  gracePeriodSeconds: undefined,
  propagationPolicy: undefined,
  preconditions: {},
}

function pod(spec: object, metadata: object = {}, status: object = {}) {
  return { kind: 'Pod', apiVersion: 'v1', metadata: { name: 'p', ...metadata }, spec, status }
}

void t.test('pod deletion depends on the node, phase, grace period and earlier deletes', (t) => {
  const running = { nodeName: 'n1', terminationGracePeriodSeconds: 20 }
  const deleting = { deletionTimestamp: '2026-01-01T00:00:20Z', deletionGracePeriodSeconds: 20 }
  const rows: readonly (readonly [string, ReturnType<typeof pod>, Partial<DeletionOptions>, string])[] = [
    ['not scheduled', pod({}), {}, 'mark-and-remove'],
    ['scheduled', pod(running), {}, 'mark 20'],
    ['scheduled, default grace', pod({ nodeName: 'n1' }), {}, 'mark 30'],
    ['explicit grace period', pod(running), { gracePeriodSeconds: 5 }, 'mark 5'],
    ['negative grace period becomes 1', pod(running), { gracePeriodSeconds: -1 }, 'mark 1'],
    ['forced', pod(running), { gracePeriodSeconds: 0 }, 'mark-and-remove'],
    ['succeeded', pod(running, {}, { phase: 'Succeeded' }), {}, 'mark-and-remove'],
    ['failed', pod(running, {}, { phase: 'Failed' }), {}, 'mark-and-remove'],
    ['again', pod(running, deleting), {}, 'keep'],
    ['second delete with a longer grace period', pod(running, deleting), { gracePeriodSeconds: 60 }, 'keep'],
    [
      'second delete with a shorter grace period',
      pod(running, deleting),
      { gracePeriodSeconds: 3 },
      'mark 3',
    ],
    ['confirmed by the kubelet', pod(running, deleting), { gracePeriodSeconds: 0 }, 'mark-and-remove'],
    ['forced with a finalizer', pod(running, { finalizers: ['x/y'] }), { gracePeriodSeconds: 0 }, 'mark 0'],
    ['marked, but not removed', pod({}, { ...deleting, deletionGracePeriodSeconds: 0 }), {}, 'remove'],
    [
      'marked, and deleted again in the foreground',
      pod({}, { ...deleting, deletionGracePeriodSeconds: 0 }),
      { propagationPolicy: 'Foreground' },
      'remove',
    ],
  ]
  for (const [name, object, options, expected] of rows) {
    const plan = planDeletion(pods, object, { ...plain, ...options }, nowMs)
    const text =
      plan.action === 'mark' ? `mark ${String(plan.object.metadata.deletionGracePeriodSeconds)}` : plan.action
    t.equal(text, expected, name)
  }
  t.end()
})

void t.test('deletionTimestamp is the end of the grace period', (t) => {
  const plan = planDeletion(pods, pod({ nodeName: 'n1' }), plain, nowMs)
  t.equal(plan.action === 'mark' && plan.object.metadata.deletionTimestamp, '2026-01-01T00:00:30Z')
  t.end()
})

void t.test('the propagation policy is recorded as a finalizer', (t) => {
  const object = (finalizers: readonly string[]) => ({
    kind: 'Deployment',
    apiVersion: 'apps/v1',
    metadata: { name: 'd', finalizers },
  })
  const finalizersAfter = (
    before: readonly string[],
    propagationPolicy: DeletionOptions['propagationPolicy'],
  ) => {
    const plan = planDeletion(deployments, object(before), { ...plain, propagationPolicy }, nowMs)
    return plan.action === 'mark' ? (plan.object.metadata.finalizers ?? []) : plan.action
  }
  t.same(finalizersAfter([], undefined), 'remove')
  t.same(finalizersAfter([], 'Background'), 'remove')
  t.same(finalizersAfter([], 'Orphan'), ['orphan'])
  t.same(finalizersAfter([], 'Foreground'), ['foregroundDeletion'])
  t.same(finalizersAfter(['x/y', 'foregroundDeletion'], 'Orphan'), ['x/y', 'orphan'])
  t.same(finalizersAfter(['foregroundDeletion'], 'Background'), 'remove')
  t.same(finalizersAfter(['x/y'], undefined), ['x/y'])
  t.end()
})

void t.test('a namespace waits for both kinds of finalizers', (t) => {
  const namespace = (spec: object, metadata: object = {}) => ({
    kind: 'Namespace',
    apiVersion: 'v1',
    metadata: { name: 'n', ...metadata },
    spec,
    status: { phase: 'Active' },
  })
  const plan = planDeletion(namespaces, namespace({ finalizers: ['kubernetes'] }), plain, nowMs)
  t.match(plan, { action: 'mark', object: { status: { phase: 'Terminating' } } })
  t.equal(planDeletion(namespaces, namespace({ finalizers: [] }), plain, nowMs).action, 'remove')
  t.notOk(isDeletable(namespaces, namespace({ finalizers: ['kubernetes'] })))
  t.notOk(isDeletable(namespaces, namespace({}, { finalizers: ['x/y'] })))
  t.ok(isDeletable(namespaces, namespace({})))
  t.end()
})

void t.test(
  'a shortened grace period counts from the first deletion, and never ends in the past',
  async (t) => {
    const deleting = { deletionTimestamp: '2026-01-01T00:00:05Z', deletionGracePeriodSeconds: 30 }
    const endOf = (gracePeriodSeconds: number) => {
      const plan = planDeletion(
        pods,
        pod({ nodeName: 'n1' }, deleting),
        { ...plain, gracePeriodSeconds },
        nowMs,
      )
      return 'object' in plan && plan.object.metadata.deletionTimestamp
    }
    t.equal(endOf(28), '2026-01-01T00:00:03Z')
    t.equal(endOf(20), '2026-01-01T00:00:00Z')
    t.equal(endOf(0), '2026-01-01T00:00:00Z')
  },
)
