import t from 'tap'
import { replicaSets } from '../../../lib/api/apps/replica-set.ts'
import { persistentVolumes } from '../../../lib/api/core/persistent-volume.ts'
import { pods } from '../../../lib/api/core/pod.ts'
import type { Kind, KubeObject } from '../../../lib/api/kind.ts'
import { trusted } from '../../../lib/api/meta/json.ts'
import type { ApiWrite } from '../../../lib/client/model/api-backend.ts'
import { type ObjectChange, ObjectLog } from '../../../lib/client/model/object-log.ts'
import { isIrreversible } from './irreversible.ts'
import { monitorInvariants } from './monitor.ts'

/** A log in which every cache may lag without limit, and the violations of its components. */
function monitored(decidedAt: number | undefined) {
  const objects = new ObjectLog(() => 0)
  const violations: string[] = []
  const checkRequest = monitorInvariants({
    objects,
    components: ['replicaset-controller', 'persistentvolume-binder-controller'],
    wallMs: () => 0,
    horizonMs: () => 0,
    decisionOf: () => (decidedAt === undefined ? undefined : { revision: decidedAt }),
    violate: (checker, message) => {
      if (checker !== 'namespace admission') violations.push(`${checker}: ${message}`)
    },
  })
  const record = (
    kind: unknown,
    key: string,
    revision: number,
    object?: object,
    ...causes: ApiWrite[]
  ): unknown =>
    objects.record({ kind: trusted<Kind>(kind), key, revision, causes }, trusted<KubeObject>(object))
  return { record, violations, checkRequest }
}

const writeOf = (author: string, fields: object = {}): ApiWrite =>
  trusted({ kind: pods, origin: { author }, options: {}, outcome: 'succeeded', ...fields })

/** A ReplicaSet exists from revision 2 to 4, and gets a pod at revision 5. */
function violationsOfLatePod(decidedAt: number | undefined): readonly string[] {
  const { record, violations } = monitored(decidedAt)
  record(replicaSets, 'x/a', 2, {
    metadata: { namespace: 'x', name: 'a', uid: 'set' },
    spec: { replicas: 1 },
  })
  record(replicaSets, 'x/a', 4)
  const ownerReferences = [{ name: 'a', uid: 'set', controller: true }]
  const pod = { metadata: { namespace: 'x', name: 'p', uid: 'pod', ownerReferences } }
  record(pods, 'x/p', 5, pod, writeOf('replicaset-controller'))
  return violations
}

t.test('an irreversible action may miss a change after its reconcile began, but none before', async (t) => {
  t.same(violationsOfLatePod(3), [])
  t.match(
    violationsOfLatePod(4)[0],
    /^replicaset-controller: .* was created for an owner that is being deleted/,
  )
})

t.test('an irreversible action outside any reconcile is a violation', async (t) => {
  t.match(violationsOfLatePod(undefined), [/^decisions: .* outside any reconcile/])
})

t.test('a driver may not delete a volume that was retained before the reconcile began', async (t) => {
  for (const decidedAt of [2, 3]) {
    const { record, violations, checkRequest } = monitored(decidedAt)
    for (const [index, persistentVolumeReclaimPolicy] of ['Delete', 'Retain'].entries())
      record(persistentVolumes, 'v', 2 + index, {
        metadata: { name: 'v' },
        spec: { persistentVolumeReclaimPolicy },
      })
    const body = { method: 'DeleteVolume', request: { volumeId: 'v' } }
    checkRequest(writeOf('persistent-volume-binder', { subresource: 'storage', body }))
    t.equal(violations.join().includes('whose reclaim policy is Retain'), decidedAt === 3)
  }
})

t.test('an update is irreversible only if something is lost for good', async (t) => {
  const judge = (kind: string, before: object, after: object): boolean =>
    isIrreversible(
      trusted<ObjectChange>({
        kind: { kind },
        before: { metadata: {}, spec: {}, status: {}, ...before },
        after: { metadata: {}, spec: {}, status: {}, ...after },
      }),
    )
  const having = (type: string, status: string): object => ({ status: { conditions: [{ type, status }] } })
  const oneWay: readonly (readonly [kind: string, before: object, after: object])[] = [
    ['Secret', { metadata: { finalizers: ['a'] } }, {}],
    ['Secret', { metadata: { ownerReferences: [{ uid: 'a' }] } }, {}],
    ['Secret', {}, { metadata: { deletionTimestamp: '2026-01-01T00:00:00Z' } }],
    ['Namespace', { spec: { finalizers: ['kubernetes'] } }, {}],
    ['Node', having('Ready', 'True'), having('Ready', 'Unknown')],
    ['Pod', having('Ready', 'True'), having('Ready', 'False')],
    ['Pod', {}, { status: { phase: 'Failed' } }],
    ['Job', {}, having('FailureTarget', 'True')],
    ['PodDisruptionBudget', {}, { status: { disruptionsAllowed: 1 } }],
  ]
  for (const [kind, before, after] of oneWay)
    t.same(
      [judge(kind, before, after), judge(kind, after, before)],
      [true, false],
      JSON.stringify([kind, after]),
    )
})
