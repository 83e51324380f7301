/** Creates NetworkPolicies, and pods so soon afterwards that a kubelet can see a pod before its policy. */
import { pods } from '../../lib/api/core/pod.ts'
import { networkPolicies } from '../../lib/api/networking/network-policy.ts'
import { deletePod, killContainerVerb } from './applications.ts'
import { sampleTemplateOf } from './manifests.ts'
import { verb, type SimWorkload } from './workload.ts'

const apps = ['a', 'b', 'c', 'd']

export const networkPoliciesWorkload: SimWorkload = {
  name: 'network-policies',
  controllers: [],
  verbs: {
    isolate: verb({ app: apps, direction: ['Egress', 'Ingress'] }, async (user, { app, direction }) => {
      const spec = { podSelector: { matchLabels: { app } }, policyTypes: [direction] }
      await user.ensure(networkPolicies, app, { spec })
      await user.patch(networkPolicies, app, { spec })
      await user.create(pods, '', { ...sampleTemplateOf(app) })
    }),
    'create-pod': verb({ app: apps }, (user, { app }) => user.create(pods, '', { ...sampleTemplateOf(app) })),
    'delete-policy': verb({ app: apps }, (user, { app }) => user.delete(networkPolicies, app)),
    'delete-pod': deletePod,
    'kill-container': killContainerVerb,
  },
}
