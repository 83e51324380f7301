import t from 'tap'
import type { KubeObject } from '../../lib/api/kind.ts'
import { hpaV1ToV2, hpaV2ToV1 } from './hpa-conversion.ts'

const selector = { matchLabels: { queue: 'mail' } }
const describedObject = { apiVersion: 'v1', kind: 'Service', name: 's' }
const average = { type: 'AverageValue', averageValue: '10' }
const behavior = { scaleDown: { selectPolicy: 'Disabled' } }
const hpa: KubeObject = {
  apiVersion: 'autoscaling/v2',
  kind: 'HorizontalPodAutoscaler',
  metadata: { name: 'h', annotations: { mine: 'yes' } },
  spec: {
    maxReplicas: 5,
    metrics: [
      {
        type: 'Resource',
        resource: { name: 'cpu', target: { type: 'Utilization', averageUtilization: 60 } },
      },
      { type: 'Resource', resource: { name: 'memory', target: average } },
      { type: 'ContainerResource', containerResource: { name: 'cpu', container: 'c', target: average } },
      { type: 'Pods', pods: { metric: { name: 'hits' }, target: average } },
      {
        type: 'Object',
        object: { describedObject, metric: { name: 'hits' }, target: { type: 'Value', value: '7' } },
      },
      {
        type: 'External',
        external: { metric: { name: 'mails', selector }, target: { type: 'Value', value: '9' } },
      },
    ],
    behavior,
  },
  status: {
    currentReplicas: 2,
    desiredReplicas: 3,
    currentMetrics: [
      { type: 'Resource', resource: { name: 'cpu', current: { averageUtilization: 75 } } },
      { type: 'Pods', pods: { metric: { name: 'hits' }, current: { averageValue: '4' } } },
      { type: 'External', external: { metric: { name: 'mails', selector }, current: { value: '8' } } },
    ],
    conditions: [{ type: 'AbleToScale', status: 'True', reason: 'ReadyForNewScale' }],
  },
}

void t.test('v1 has the CPU target as a field and other metrics in annotations', (t) => {
  const old = hpaV2ToV1(hpa)
  t.match(old['spec'], { maxReplicas: 5, targetCPUUtilizationPercentage: 60 })
  t.match(old['status'], { currentReplicas: 2, currentCPUUtilizationPercentage: 75 })
  const annotations = old.metadata.annotations ?? {}
  t.same(JSON.parse(annotations['autoscaling.alpha.kubernetes.io/metrics'] ?? '')[0], {
    type: 'Resource',
    resource: { name: 'memory', targetAverageValue: '10' },
  })
  t.match(JSON.parse(annotations['autoscaling.alpha.kubernetes.io/conditions'] ?? ''), [
    { type: 'AbleToScale' },
  ])
  t.end()
})

void t.test('conversion round-trips through v1', (t) => {
  t.same(hpaV1ToV2(hpaV2ToV1(hpa)), hpa)
  t.end()
})
