/** Nodes that register and never send a heartbeat, with pods that no kubelet will finish. */
import { nodes } from '../../lib/api/core/node.ts'
import { pods } from '../../lib/api/core/pod.ts'
import { outOfServiceTaint, silentZone, workloadZoneLabel } from '../checkers/invariants/workload-names.ts'
import { deletePod } from './applications.ts'
import { sampleTemplateOf } from './manifests.ts'
import { verb, type SimWorkload } from './workload.ts'

const names = ['silent-1', 'silent-2', 'silent-3']
/** The name of a node that registers late, and of its zone. */
const lateNode = 'late'
/** Keeps the pods of other workloads away. */
const reserved = { key: 'example.com/reserved', effect: 'NoSchedule' }
const tolerationSeconds = { never: 0, briefly: 3, always: undefined }

export const outagesWorkload: SimWorkload = {
  name: 'outages',
  controllers: ['taint-eviction-controller', 'pod-garbage-collector-controller'],
  verbs: {
    register: verb({ count: [1, 3], ready: ['True', 'True', 'False', ''] }, (user, { count, ready }) =>
      Promise.all(
        names.slice(0, count).map((name) =>
          user.ensure(nodes, name, {
            metadata: { labels: { [workloadZoneLabel]: silentZone } },
            spec: { taints: [reserved] },
            status: { conditions: ready === '' ? undefined : [{ type: 'Ready', status: ready }] },
          }),
        ),
      ),
    ),
    'strand-pod': verb(
      { nodeName: names, tolerates: ['always', 'briefly', 'never'] },
      async (user, { nodeName, tolerates }) => {
        const tolerations = [
          { operator: 'Exists', effect: 'NoExecute', tolerationSeconds: tolerationSeconds[tolerates] },
        ]
        const pod = sampleTemplateOf('stranded', 1, { nodeName, tolerations })
        const { metadata } = await user.create(pods, '', { ...pod })
        const status = { phase: 'Running', conditions: [{ type: 'Ready', status: 'True' }] }
        // Use a strategic patch, which keeps the conditions of other writers, as a kubelet does.
        await user.of(pods).patch(metadata.name, { status }, { type: 'strategic', subresource: 'status' })
      },
    ),
    // A controller can see the pod long before its node.
    'join-with-pod': verb({}, async (user) => {
      await user.ensure(nodes, lateNode, {
        metadata: { labels: { [workloadZoneLabel]: lateNode } },
        spec: { taints: [reserved] },
      })
      const tolerations = [{ operator: 'Exists' }]
      await user.create(pods, '', { ...sampleTemplateOf('stranded', 1, { nodeName: lateNode, tolerations }) })
    }),
    'shut-down': verb({ node: names }, async (user, { node }) => {
      const { metadata, spec } = await user.api.resource(nodes).get(node)
      const others = (spec.taints ?? []).filter(({ key }) => key !== outOfServiceTaint)
      await user.patch(nodes, node, {
        metadata: { resourceVersion: metadata.resourceVersion },
        spec: { taints: [...others, { key: outOfServiceTaint, effect: 'NoExecute' }] },
      })
    }),
    // The pod begins to terminate only after its node is back in service.
    'return-to-service': verb({}, async (user) => {
      const name = 'repaired'
      await user.create(nodes, name, {
        metadata: { labels: { [workloadZoneLabel]: lateNode } },
        spec: { taints: [reserved, { key: outOfServiceTaint, effect: 'NoExecute' }] },
      })
      const pod = sampleTemplateOf('stranded', 1, { nodeName: name, tolerations: [{ operator: 'Exists' }] })
      // Set the zone label here. The apiserver would copy it from the node, but the model of the API would
      // not.
      const labels = { ...pod.metadata?.labels, [workloadZoneLabel]: lateNode }
      await user.create(pods, name, { ...pod, metadata: { ...pod.metadata, labels } })
      await user.sleep(500)
      await user.patch(nodes, name, { spec: { taints: [reserved] } })
      await user.delete(pods, name)
    }),
    unregister: verb({ node: names }, (user, { node }) => user.delete(nodes, node)),
    'delete-pod': deletePod,
  },
}
