/** What the simulation does to StatefulSets, beyond the verbs that also run on real clusters. */
import { statefulSets } from '../../lib/api/apps/stateful-set.ts'
import { pods } from '../../lib/api/core/pod.ts'
import { garbageCollectorName, deletePod, remove, scaleVerb } from './applications.ts'
import { claimSpec, replicated, sampleTemplateOf } from './manifests.ts'
import { withVariants } from './variants/variant.ts'
import { type WorkloadVerb, verb, type SimWorkload } from './workload.ts'

/** Applies the action's variants to a set that exists. */
const edit = verb({}, async (user) =>
  user.of(statefulSets).update(withVariants(await user.of(statefulSets).get('a'), user.variants)),
)

export const rolloutVerbs: Readonly<Record<string, WorkloadVerb>> = {
  edit,
  // Sets a partition, changes the template, and deletes a pod below the partition. Random actions would
  // rarely combine the three.
  canary: verb({ partition: [1, 2], pauseMs: [300, 0] }, async (user, { partition, pauseMs }) => {
    const updateStrategy = { rollingUpdate: { partition } }
    await user.ensure(statefulSets, 'canary', { spec: { ...replicated('canary', 2), updateStrategy } })
    await user.sleep(300)
    await user.patch(statefulSets, 'canary', { spec: { template: sampleTemplateOf('canary', 2) } })
    await user.sleep(pauseMs)
    await user.delete(pods, 'canary-0')
  }),
}

/** The claims never bind and the pods stay pending, which is enough to create, keep and delete claims. */
export const claimTemplatesWorkload: SimWorkload = {
  name: 'claim-templates',
  controllers: [
    'statefulset-controller',
    'persistentvolumeclaim-protection-controller',
    garbageCollectorName,
  ],
  verbs: {
    create: verb({ replicas: [2, 1] }, (user, { replicas }) => {
      const volumeClaimTemplates = [{ metadata: { name: 'data' }, spec: claimSpec('absent') }]
      const spec = { ...replicated('a', replicas), podManagementPolicy: 'Parallel', volumeClaimTemplates }
      return user.create(statefulSets, 'a', { spec })
    }),
    edit,
    scale: scaleVerb(statefulSets),
    delete: remove(statefulSets),
    'delete-pod': deletePod,
  },
}
