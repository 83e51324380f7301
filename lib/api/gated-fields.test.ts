import t from 'tap'
import { type SupportedVersion, resolveFeatures } from './features.ts'
import { withGatesApplied } from './gated-fields.ts'
import type { KubeObject } from './kind.ts'

function write(version: SupportedVersion, kind: string, spec: object, previous?: object) {
  const objectOf = (given: object): KubeObject => ({ apiVersion: 'v1', kind, metadata: {}, spec: given })
  const warnings: string[] = []
  const context = { previous: previous && objectOf(previous), warnings }
  return { spec: withGatesApplied(resolveFeatures({ version }), objectOf(spec), context)['spec'], warnings }
}

void t.test("1.34 drops a container's restart policy, except a sidecar's", async (t) => {
  const initContainers = [{ restartPolicy: 'Always' }, { restartPolicy: 'Never' }]
  const spec = { containers: [{ restartPolicy: 'Always' }], initContainers }
  t.strictSame(write('1.34', 'Pod', spec), {
    spec: { containers: [{}], initContainers: [{ restartPolicy: 'Always' }, {}] },
    warnings: [
      'spec.containers[0].restartPolicy: accepted, but dropped, because the feature gate ContainerRestartRules is off',
    ],
  })
  t.strictSame(write('1.34', 'Pod', spec, spec).spec, spec, 'unless the stored pod has one')
  t.strictSame(write('1.33', 'Pod', spec).spec, spec, '1.33 leaves it to validation')
  t.strictSame(write('1.35', 'Pod', spec).spec, spec)
})

void t.test("a claim's data source is dropped only if it names a namespace", async (t) => {
  const dataSourceRef = { kind: 'PersistentVolumeClaim', name: 'a' }
  const claim = (source: object) => write('1.36', 'PersistentVolumeClaim', { dataSourceRef: source })
  t.strictSame(claim(dataSourceRef), { spec: { dataSourceRef }, warnings: [] })
  t.strictSame(claim({ ...dataSourceRef, namespace: 'other' }).spec, {})
})

void t.test('a stop signal takes its lifecycle with it, unless that has a hook', async (t) => {
  const preStop = { sleep: { seconds: 1 } }
  const containers = [
    { lifecycle: { stopSignal: 'SIGINT' } },
    { lifecycle: { stopSignal: 'SIGINT', preStop } },
  ]
  t.strictSame(write('1.36', 'Pod', { containers }).spec, { containers: [{}, { lifecycle: { preStop } }] })
})

void t.test('a lenient apiserver drops an empty list of pod-level claims, as 0.3.0 did', async (t) => {
  const pod = { apiVersion: 'v1', kind: 'Pod', metadata: {}, spec: { resources: { claims: [] } } }
  const features = resolveFeatures({ version: '1.36', isLenient: true })
  t.strictSame(withGatesApplied(features, pod, { previous: undefined, warnings: [] })['spec'], {
    resources: {},
  })
  t.strictSame(write('1.36', 'Pod', pod.spec).spec, pod.spec, 'a named version leaves it to validation')
})
