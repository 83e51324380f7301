import t from 'tap'
import type { KubeObject } from '../kind.ts'
import { inFormOf } from './same-form.ts'

function podWith(variable: object, more: object = {}): KubeObject {
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: {},
    spec: { containers: [{ name: 'c', env: [{ name: 'A', ...variable }] }], ...more },
  }
}
const pod = 'io.k8s.api.core.v1.Pod'
const written = podWith({ valueFrom: { resourceFieldRef: { resource: 'limits.cpu' } } })
const byGo = podWith({ value: '', valueFrom: { resourceFieldRef: { resource: 'limits.cpu', divisor: '0' } } })

void t.test('zero values that a Go client adds or omits do not count as changes', async (t) => {
  t.strictSame(inFormOf(pod, byGo, written), written)
  t.strictSame(inFormOf(pod, written, byGo), byGo)
})

void t.test('setting a pointer field to zero or clearing a value counts as a change', async (t) => {
  const next = podWith({ value: '' }, { automountServiceAccountToken: false, affinity: {} })
  t.strictSame(inFormOf(pod, next, podWith({ value: 'a' })), next)
})

void t.test('a template keeps the form in which an earlier release stored it', async (t) => {
  const templateWith = (hostNetwork: boolean, port: object, csi: object): KubeObject => ({
    apiVersion: 'v1',
    kind: 'PodTemplate',
    metadata: {},
    template: {
      spec: {
        hostNetwork,
        containers: [{ name: 'c', ports: [{ containerPort: 80, ...port }] }],
        volumes: [{ name: 'v', csi: { driver: 'a.test', ...csi } }],
      },
    },
  })
  const definition = 'io.k8s.api.core.v1.PodTemplate'
  const stored = templateWith(true, { hostPort: 80 }, {})
  t.strictSame(inFormOf(definition, templateWith(true, {}, { readOnly: false }), stored), stored)
  const unpublished = templateWith(false, {}, {})
  t.strictSame(inFormOf(definition, unpublished, templateWith(false, { hostPort: 80 }, {})), unpublished)
})

void t.test('a status keeps its stored form only if nothing in it changes', async (t) => {
  const node = (status: object): KubeObject => ({ apiVersion: 'v1', kind: 'Node', metadata: {}, status })
  const definition = 'io.k8s.api.core.v1.Node'
  const stored = node({ phase: 'Running' })
  t.strictSame(inFormOf(definition, node({ phase: 'Running', nodeInfo: {} }), stored), stored)
  const changed = node({ phase: 'Pending', nodeInfo: {} })
  t.strictSame(inFormOf(definition, changed, stored), changed)
})
