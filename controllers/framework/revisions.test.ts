import t from 'tap'
import { controllerRevisions } from '../../lib/api/apps/controller-revision.ts'
import { statefulSets } from '../../lib/api/apps/stateful-set.ts'
import { daemonSets } from '../../lib/api/apps/daemon-set.ts'
import { defaultFeatures, resolveFeatures } from '../../lib/api/features.ts'
import type { ControllerRevision, DaemonSet, StatefulSet, Unsaved } from '../../lib/api/persisted.ts'
import { controllerOf } from '../../lib/api/meta/owner.ts'
import { anyKind } from '../../lib/api/meta/kind-definition.ts'
import { persisted, persistedMeta } from '../../lib/api/testing/persisted-meta.ts'
import { defined } from '../../lib/platform/assert.ts'
import { ClusterWorld } from '../testing/cluster-world.ts'
import { statefulSetOf } from '../testing/objects.ts'
import { hashOfRevision, planHistory } from './revisions.ts'
import { templatePatch } from './template-patch.ts'

const owner: DaemonSet = persisted<Unsaved<DaemonSet>>({
  apiVersion: 'apps/v1',
  kind: 'DaemonSet',
  metadata: persistedMeta({ name: 'd', namespace: 'default', uid: 'u' }),
})
const template = (image: string) => ({ spec: { containers: [{ name: 'c', image }] } })
const plan = (image: string, revisions: readonly ControllerRevision[], collisionCount?: number) =>
  planHistory({
    owner,
    resource: daemonSets,
    template: template(image),
    collisionCount,
    revisions,
    features: defaultFeatures,
  })

t.test('a new template gets the next revision, and a rolled-back one is renumbered', (t) => {
  const first = plan('a', [])
  t.equal(first.type, 'create')
  t.equal(first.revision.revision, 1)
  t.equal(plan('a', [first.revision].map(persisted<Unsaved<ControllerRevision>>)).type, 'keep')
  const second = plan('b', [first.revision].map(persisted<Unsaved<ControllerRevision>>))
  t.same([second.type, second.revision.revision], ['create', 2])
  const back = plan('a', [second.revision, first.revision].map(persisted<Unsaved<ControllerRevision>>))
  t.same(
    [back.type, back.revision.revision, back.revision.metadata.name],
    ['renumber', 3, first.revision.metadata.name],
  )
  t.end()
})

t.test('a collision changes the name, and the label is the hash', (t) => {
  const plain = plan('a', []).revision
  const other = plan('a', [], 1).revision
  t.not(plain.metadata.name, other.metadata.name)
  t.equal(plain.metadata.name, `d-${hashOfRevision(plain)}`)
  t.end()
})

t.test('differently serialized revisions of one template are equal', (t) => {
  const { revision } = plan('a', [])
  const older = { ...revision, data: { spec: { template: { ...template('a'), $patch: 'replace' } } } }
  t.equal(plan('a', [older].map(persisted<Unsaved<ControllerRevision>>)).type, 'keep')
  t.end()
})

t.test('a revision of Kubernetes 1.33 stays current in later releases, whose bytes differ', async (t) => {
  const { revision } = plan('a', [])
  const old = { ...revision, metadata: owner.metadata, data: templatePatch(template('a'), 33) }
  t.match(JSON.stringify(old.data), '"metadata":{"creationTimestamp":null}')
  t.match(JSON.stringify(revision.data), '"metadata":{}')
  t.equal(plan('a', [old]).type, 'keep')
})

t.test('revisions of StatefulSets are named by upstream’s hash of the bytes', (t) => {
  const set: StatefulSet = persisted<Unsaved<StatefulSet>>({
    apiVersion: 'apps/v1',
    kind: 'StatefulSet',
    metadata: owner.metadata,
  })
  const { revision } = planHistory({
    owner: set,
    resource: statefulSets,
    template: template('a'),
    collisionCount: undefined,
    revisions: [],
    features: resolveFeatures({ version: '1.33' }),
  })
  // FNV-1 of '{"spec":{"template":{"$patch":"replace",…}}}' and the collision count 0, by Go's hash/fnv.
  t.equal(revision.metadata.name, 'd-75f4cdc4f5')
  t.equal(revision.metadata.labels?.['controller.kubernetes.io/hash'], '75f4cdc4f5')
  t.end()
})

for (const kind of [anyKind(statefulSets), anyKind(daemonSets)]) {
  t.test(`a recreated ${kind.kind} creates its revision once its predecessor's is deleted`, async (t) => {
    const world = await ClusterWorld.start(1n, {
      nodes: 0,
      controllers: [`${kind.kind.toLowerCase()}-controller`],
    })
    const { api } = world
    const { metadata, spec } = statefulSetOf('web')
    const create = (uid: string) =>
      api.set(kind, {
        apiVersion: 'apps/v1',
        kind: kind.kind,
        metadata: { ...metadata, uid },
        spec: { ...spec, replicas: 0 },
      })
    const owners = () => api.all(controllerRevisions).map((revision) => controllerOf(revision)?.uid)
    create('first')
    await world.until(() => owners().length > 0, 'a revision')
    api.remove(kind, 'default', 'web')
    create('second')
    await world.run(5000)
    t.same(owners(), ['first'])
    api.remove(controllerRevisions, 'default', api.all(controllerRevisions)[0]?.metadata.name ?? '')
    await world.until(() => owners().length > 0, 'a new revision')
    t.same(owners(), ['second'])
  })

  t.test(`a ${kind.kind} keeps its revision the latest after a late write of another`, async (t) => {
    const world = await ClusterWorld.start(1n, {
      nodes: 0,
      controllers: [`${kind.kind.toLowerCase()}-controller`],
    })
    const { api } = world
    const { metadata, spec } = statefulSetOf('web')
    api.set(kind, { apiVersion: 'apps/v1', kind: kind.kind, metadata, spec: { ...spec, replicas: 0 } })
    await world.run(5000)
    const current = defined(api.all(controllerRevisions)[0], 'a revision')
    const late = { ...current.metadata, name: 'web-late', uid: 'late' }
    const data = templatePatch(template('other'), 36)
    api.set(controllerRevisions, { ...current, metadata: late, data, revision: 2 })
    await world.run(5000)
    t.equal(api.all(controllerRevisions).find((each) => each.metadata.name !== late.name)?.revision, 3)
  })

  t.test(`a ${kind.kind} that is being deleted does not create its revision again`, async (t) => {
    const world = await ClusterWorld.start(1n, { controllers: [`${kind.kind.toLowerCase()}-controller`] })
    const { metadata, spec } = statefulSetOf('web')
    const deletion = { deletionTimestamp: '2026-01-01T00:00:00Z', finalizers: ['foregroundDeletion'] }
    world.api.set(kind, {
      apiVersion: 'apps/v1',
      kind: kind.kind,
      metadata: { ...metadata, ...deletion },
      spec,
    })
    await world.until(() => world.api.get(kind, 'default', 'web')?.['status'] !== undefined, 'a status')
    t.same(world.api.all(controllerRevisions), [])
  })
}
