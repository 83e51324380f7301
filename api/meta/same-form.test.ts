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

void t.test('the zeros that a Go client adds or leaves out are no change', async (t) => {
  t.strictSame(inFormOf(pod, byGo, written), written)
  t.strictSame(inFormOf(pod, written, byGo), byGo)
})

void t.test('the zero of a pointer is a change, and so is a value that is emptied', async (t) => {
  const next = podWith({ value: '' }, { automountServiceAccountToken: false, affinity: {} })
  t.strictSame(inFormOf(pod, next, podWith({ value: 'a' })), next)
})
