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
