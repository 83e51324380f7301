/** One full node, on which a pod of high priority has a choice of victims, and a budget protects some. */
import { pods } from '../../lib/api/core/pod.ts'
import { podDisruptionBudgets } from '../../lib/api/policy/pod-disruption-budget.ts'
import { priorityClasses } from '../../lib/api/scheduling/priority-class.ts'
import type { PodSpec } from '../../lib/api/types.ts'
import { protectedApp } from '../checkers/invariants/workload-names.ts'
import { deletePod } from './applications.ts'
import { sampleImageOf, sampleTemplateOf } from './manifests.ts'
import type { SimUser } from './user.ts'
import { eitherBoolean, verb, type SimWorkload } from './workload.ts'

const nodeName = 'n2'

export const preemptionWorkload: SimWorkload = {
  name: 'preemption',
  controllers: ['pod-garbage-collector-controller'],
  setUp: async (user) => {
    await user.ensure(priorityClasses, 'high', { value: 100 })
    await user.ensure(podDisruptionBudgets, 'budget', {
      spec: { minAvailable: 100, selector: { matchLabels: { app: protectedApp } } },
    })
  },
  verbs: {
    fill: verb({ isProtectedOlder: eitherBoolean }, async (user, { isProtectedOlder }) => {
      for (const app of isProtectedOlder ? [protectedApp, 'other'] : ['other', protectedApp])
        await ensureHalfNodePod(user, app, {})
    }),
    preempt: verb({}, (user) => ensureHalfNodePod(user, 'urgent', { priorityClassName: 'high' })),
    queue: verb({}, async (user) => {
      const preemptionPolicy = 'Never'
      await user.ensure(priorityClasses, 'patient', { value: 100, preemptionPolicy })
      await ensureHalfNodePod(user, 'patient', { priorityClassName: 'patient', preemptionPolicy })
    }),
    'delete-pod': deletePod,
  },
}

function ensureHalfNodePod(user: SimUser, app: string, spec: Partial<PodSpec>): Promise<void> {
  const containers = [{ name: 'c', image: sampleImageOf(1), resources: { requests: { cpu: '2' } } }]
  const nodeSelector = { 'kubernetes.io/hostname': nodeName }
  return user.ensure(pods, app, { ...sampleTemplateOf(app, 1, { containers, nodeSelector, ...spec }) })
}
