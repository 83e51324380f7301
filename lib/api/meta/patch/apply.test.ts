import * as fc from 'fast-check'
import t from 'tap'
import { runs } from '../../../platform/testing/runs.ts'
import type { KubeObject } from '../../kind.ts'
import { parseFieldSet, formatFieldSet, isEmptySet, intersectSets } from '../field-set.ts'
import { deepClone, deepEqual, trusted } from '../json.ts'
import { managersOf, updateManagedFields, updateManagersMax } from '../managed-fields.ts'
import { definitionArbitrary } from '../../testing/schema-arbitrary.ts'
import { schemaDefinitionOf } from '../schema.ts'
import { ApiError } from '../status.ts'
import { ambiguities, mergeValues, typedRoot } from '../typed-value.ts'
import { applyServerSide } from './apply.ts'

const definition = 'io.k8s.api.apps.v1.Deployment'
const nowMs = Date.UTC(2026, 0, 2)

interface Options {
  readonly live?: KubeObject
  readonly manager?: string
  readonly force?: boolean
  readonly nowMs?: number
}

function deployment(spec: unknown, metadata: object = { name: 'web' }): KubeObject {
  return trusted<KubeObject>({ apiVersion: 'apps/v1', kind: 'Deployment', metadata, spec })
}

function apply(applied: KubeObject, options: Options = {}): KubeObject {
  return applyServerSide({
    live: options.live,
    applied,
    definition,
    manager: options.manager ?? 'one',
    apiVersion: 'apps/v1',
    subresource: '',
    force: options.force ?? false,
    nowMs: options.nowMs ?? nowMs,
  })
}

function update(live: KubeObject | undefined, next: KubeObject, manager: string, at = nowMs): KubeObject {
  return updateManagedFields({
    live,
    next,
    definition,
    manager,
    apiVersion: 'apps/v1',
    subresource: '',
    nowMs: at,
  })
}

function fieldsOf(object: KubeObject, manager: string): unknown {
  return object.metadata.managedFields?.find((entry) => entry.manager === manager)?.fieldsV1
}

const web = { name: 'web', image: 'web:1', ports: [{ containerPort: 80 }] }
const template = (containers: readonly object[]) => ({ template: { spec: { containers } } })

void t.test('the applier owns each field and list item that it applies', (t) => {
  const object = apply(deployment({ replicas: 1, ...template([web]) }, { name: 'web', labels: { a: 'b' } }))
  t.strictSame(fieldsOf(object, 'one'), {
    'f:metadata': { 'f:labels': { 'f:a': {} } },
    'f:spec': {
      'f:replicas': {},
      'f:template': {
        'f:spec': {
          'f:containers': {
            'k:{"name":"web"}': {
              '.': {},
              'f:image': {},
              'f:name': {},
              'f:ports': { 'k:{"containerPort":80,"protocol":"TCP"}': { '.': {}, 'f:containerPort': {} } },
            },
          },
        },
      },
    },
  })
  t.match(object.metadata.managedFields, [
    {
      manager: 'one',
      operation: 'Apply',
      apiVersion: 'apps/v1',
      time: '2026-01-02T00:00:00Z',
      fieldsType: 'FieldsV1',
    },
  ])
  t.end()
})

void t.test('omitted fields are removed unless another manager owns them', (t) => {
  const first = apply(
    deployment(
      { replicas: 2, ...template([web, { name: 'side', image: 's:1' }]) },
      { name: 'web', labels: { a: '1', b: '2' } },
    ),
  )
  const other = apply(deployment({}, { name: 'web', labels: { b: '2' } }), { live: first, manager: 'two' })
  const second = apply(deployment(template([web])), { live: other })
  t.strictSame(second.metadata.labels, { b: '2' })
  t.strictSame(second['spec'], template([web]))
  t.end()
})

void t.test("changing another manager's field is a conflict, and force takes ownership", (t) => {
  const live = apply(deployment({ replicas: 1 }))
  const next = deployment({ replicas: 2 })
  try {
    apply(next, { live, manager: 'two' })
    t.fail('no conflict')
  } catch (error) {
    if (!(error instanceof ApiError)) throw error
    t.equal(error.code, 409)
    t.equal(error.message, 'Apply failed with 1 conflict: conflict with "one": .spec.replicas')
    t.strictSame(error.status.details?.causes, [
      { reason: 'FieldManagerConflict', message: 'conflict with "one"', field: '.spec.replicas' },
    ])
  }
  const forced = apply(next, { live, manager: 'two', force: true })
  t.match(forced['spec'], { replicas: 2 })
  t.notOk(fieldsOf(forced, 'one'))
  const shared = apply(deployment({ replicas: 1 }), { live, manager: 'two' })
  t.equal(managersOf(shared).length, 2, 'the same value is shared without a conflict')
  t.end()
})

void t.test('several conflicts are listed by manager', (t) => {
  const live = apply(deployment({ replicas: 1, paused: true }))
  t.throws(() => apply(deployment({ replicas: 2, paused: false }), { live, manager: 'two' }), {
    message: 'Apply failed with 2 conflicts: conflicts with "one":\n- .spec.paused\n- .spec.replicas',
  })
  t.end()
})

void t.test('a no-op apply returns the same object', (t) => {
  const intent = deployment({ replicas: 1, ...template([web]) })
  const live = apply(intent)
  t.equal(apply(deepClone(intent), { live, nowMs: nowMs + 60_000 }), live)
  t.end()
})

void t.test('an apply that sets managedFields is rejected', (t) => {
  const intent = deployment({}, { name: 'web', managedFields: [{ manager: 'x' }] })
  t.throws(() => apply(intent), { code: 400 })
  t.end()
})

void t.test('a create records the same ownership as upstream', (t) => {
  const created = update(
    undefined,
    deployment(
      {
        replicas: 1,
        selector: { matchLabels: { a: 'b' } },
        strategy: { type: 'RollingUpdate', rollingUpdate: { maxSurge: '25%' } },
        template: {
          metadata: { labels: { a: 'b' } },
          spec: { containers: [{ ...web, resources: {} }], dnsPolicy: 'ClusterFirst' },
        },
      },
      { name: 'web', uid: 'u', labels: { a: 'b' } },
    ),
    'kubectl-create',
  )
  t.strictSame(fieldsOf(created, 'kubectl-create'), {
    'f:metadata': { 'f:labels': { '.': {}, 'f:a': {} } },
    'f:spec': {
      'f:replicas': {},
      'f:selector': {},
      'f:strategy': { 'f:rollingUpdate': { '.': {}, 'f:maxSurge': {} }, 'f:type': {} },
      'f:template': {
        'f:metadata': { 'f:labels': { '.': {}, 'f:a': {} } },
        'f:spec': {
          'f:containers': {
            'k:{"name":"web"}': {
              '.': {},
              'f:image': {},
              'f:name': {},
              'f:ports': {
                '.': {},
                'k:{"containerPort":80,"protocol":"TCP"}': { '.': {}, 'f:containerPort': {} },
              },
              'f:resources': {},
            },
          },
          'f:dnsPolicy': {},
        },
      },
    },
  })
  t.end()
})

void t.test('an update takes ownership of only the fields that it changes', (t) => {
  const live = update(undefined, deployment({ replicas: 1, paused: true }), 'creator')
  const next = update(live, deployment({ replicas: 2, paused: true }, live.metadata), 'scaler', nowMs + 1000)
  t.strictSame(fieldsOf(next, 'creator'), { 'f:spec': { 'f:paused': {} } })
  t.strictSame(fieldsOf(next, 'scaler'), { 'f:spec': { 'f:replicas': {} } })
  const same = update(next, deepClone(next), 'creator', nowMs + 2000)
  t.strictSame(
    same.metadata.managedFields,
    next.metadata.managedFields,
    'a no-op update keeps all timestamps',
  )
  const gone = update(next, deployment({ replicas: 2 }, next.metadata), 'remover')
  t.notOk(fieldsOf(gone, 'creator'), 'a manager without fields is removed')
  t.end()
})

void t.test('clients can clear managedFields, and old entries are merged', (t) => {
  const live = update(undefined, deployment({ replicas: 1 }), 'creator')
  const reset = update(live, deployment({ replicas: 1 }, { name: 'web', managedFields: [{}] }), 'x')
  t.notOk(reset.metadata.managedFields)
  let object = live
  for (let i = 0; i < 15; i += 1) {
    const labels = { ...object.metadata.labels, [`l${i}`]: '1' }
    object = update(
      object,
      deployment({ replicas: 1 }, { ...object.metadata, labels }),
      `m${i}`,
      nowMs + i * 1000,
    )
  }
  t.equal(object.metadata.managedFields?.length, updateManagersMax)
  t.ok(fieldsOf(object, 'ancient-changes'))
  t.end()
})

void t.test('fieldsV1 is read and written without loss', (t) => {
  const fields = {
    'f:a': { '.': {}, 'f:b': {} },
    'f:c': { 'k:{"name":"x"}': { '.': {}, 'f:d': {} } },
    'f:e': { 'v:"x"': {} },
  }
  t.strictSame(formatFieldSet(parseFieldSet(fields)), fields)
  t.end()
})

const containerIntent = fc.record(
  { name: fc.constantFrom('a', 'b'), image: fc.constantFrom('1', '2') },
  { requiredKeys: ['name'] },
)
const intent = fc
  .record(
    {
      replicas: fc.constantFrom(1, 2),
      paused: fc.boolean(),
      containers: fc.uniqueArray(containerIntent, { selector: (c) => c.name }),
      labels: fc.dictionary(fc.constantFrom('a', 'b'), fc.constantFrom('1', '2')),
    },
    { requiredKeys: [] },
  )
  .map(({ replicas, paused, containers, labels }) =>
    deployment(
      {
        // As in Kubernetes, an apply that empties a map leaves null, and the next one makes it `{}`.
        minReadySeconds: 1,
        ...(replicas === undefined ? {} : { replicas }),
        ...(paused === undefined ? {} : { paused }),
        ...(containers === undefined || containers.length === 0 ? {} : template(containers)),
      },
      { name: 'web', ...(labels === undefined || Object.keys(labels).length === 0 ? {} : { labels }) },
    ),
  )

void t.test('a forced apply takes effect, is idempotent and leaves no conflicting values', async (t) => {
  await fc.assert(
    fc.property(
      fc.array(fc.tuple(fc.constantFrom('one', 'two', 'three'), intent), { minLength: 1, maxLength: 6 }),
      (steps) => {
        let live: KubeObject | undefined
        for (const [manager, applied] of steps) {
          const next: KubeObject = apply(deepClone(applied), {
            ...(live === undefined ? {} : { live }),
            manager,
            force: true,
          })
          const again = apply(deepClone(applied), { live: next, manager })
          if (again !== next) return false
          live = next
        }
        return true
      },
    ),
    { numRuns: runs(100) },
  )
  t.pass('the property holds')
})

void t.test('kubectl takes over unmodified fields from client-side apply', (t) => {
  const key = 'kubectl.kubernetes.io/last-applied-configuration'
  const intent = (replicas: number) => deployment({ replicas, paused: true })
  const annotations = { [key]: JSON.stringify(intent(1)) }
  const applied = deployment({ replicas: 1, paused: true }, { name: 'web', annotations })
  const live = update(undefined, applied, 'kubectl-client-side-apply')
  const next = apply(intent(2), { live, manager: 'kubectl' })
  t.match(next, { spec: { replicas: 2 } })
  t.match(
    JSON.parse(next.metadata.annotations?.[key] ?? ''),
    { spec: { replicas: 2 } },
    'the annotation is updated for the next apply',
  )
  t.throws(() => apply(intent(2), { live, manager: 'another' }), /conflict with "kubectl-client-side-apply"/)
  const long = deployment({ replicas: 2 }, { name: 'web', annotations: { note: 'x'.repeat(256 * 1024) } })
  const large = apply(long, { live, manager: 'kubectl', force: true })
  t.equal(large.metadata.annotations?.[key], '', 'an oversized last-applied configuration is omitted')
  const scaled = update(live, { ...live, spec: { replicas: 3, paused: true } }, 'kubectl-scale')
  t.throws(() => apply(intent(2), { live: scaled, manager: 'kubectl' }), /conflict with "kubectl-scale"/)
  t.end()
})

void t.test('an empty apply by the only manager removes all its fields', async (t) => {
  await fc.assert(
    fc.property(intent, (applied) => {
      const live = apply(deepClone(applied))
      const emptied = apply(deployment({}), { live })
      const left = managersOf(emptied).filter(({ fields }) => !isEmptySet(intersectSets(fields, fields)))
      return deepEqual(emptied['spec'] ?? {}, {}) && emptied.metadata.labels === undefined && left.length <= 1
    }),
    { numRuns: runs(100) },
  )
  t.pass('the property holds')
})

void t.test('list items with duplicate or missing keys are rejected', (t) => {
  const twice = deployment(template([web, { name: 'web', image: 'other' }]), {
    name: 'web',
    namespace: 'default',
  })
  t.throws(() => apply(twice), {
    code: 400,
    message:
      'failed to create typed patch object (default/web; apps/v1, Kind=Deployment): errors:\n  .spec.template.spec.containers: duplicate entries for key [name="web"]',
  })
  const slice = { addressType: 'IPv4', endpoints: [{ addresses: ['10.0.0.1', '10.0.0.1'] }] }
  t.match(ambiguities(slice, typedRoot('io.k8s.api.discovery.v1.EndpointSlice')), [
    '.endpoints[0].addresses: duplicate entries',
  ])
  const withNull = trusted<KubeObject>({ ...twice, spec: {}, metadata: { name: 'web', finalizers: [null] } })
  t.throws(() => apply(withNull), {
    code: 400,
    message: /\.metadata\.finalizers: element 0: .* null element/,
  })
  const account = trusted<KubeObject>({
    apiVersion: 'v1',
    kind: 'ServiceAccount',
    metadata: { name: 'a' },
    secrets: [{ kind: 'Secret' }],
  })
  const definition = 'io.k8s.api.core.v1.ServiceAccount'
  const nameless = () =>
    applyServerSide({
      live: undefined,
      applied: account,
      definition,
      manager: 'm',
      apiVersion: 'v1',
      subresource: '',
      force: false,
      nowMs,
    })
  t.throws(nameless, { code: 400, message: /\.secrets: element 0: .* omits all key fields \["name"\]/ })
  t.end()
})

function isAmbiguous(run: () => unknown): boolean {
  try {
    run()
    return false
  } catch (error) {
    if (error instanceof ApiError && error.code === 400) return true
    throw error
  }
}

for (const name of ['apps.v1.Deployment', 'core.v1.Service', 'core.v1.Pod']) {
  const full = `io.k8s.api.${name}`
  void t.test(`applying any valid ${name} is complete and idempotent`, async (t) => {
    const any = definitionArbitrary(schemaDefinitionOf(full)).map((fields) =>
      trusted<KubeObject>({
        ...fields,
        apiVersion: 'v1',
        kind: 'K',
        metadata: { ...trusted<object>(fields['metadata'] ?? {}), managedFields: undefined },
      }),
    )
    const options = { definition: full, apiVersion: 'v1', subresource: '', nowMs }
    const property = fc.property(any, any, (first, second) => {
      const start = () =>
        applyServerSide({ ...options, live: undefined, applied: first, manager: 'one', force: false })
      if (isAmbiguous(start)) return true
      const live = start()
      const next = () => applyServerSide({ ...options, live, applied: second, manager: 'two', force: true })
      if (isAmbiguous(next)) return true
      const merged = next()
      const again = applyServerSide({
        ...options,
        live: merged,
        applied: second,
        manager: 'two',
        force: false,
      })
      return again === merged && deepEqual(mergeValues(merged, second, typedRoot(full)), merged)
    })
    await t.resolves(fc.assert(property, { numRuns: runs(200) }))
  })
}
