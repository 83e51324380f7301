import t from 'tap'
import { resources, startCluster } from '../../cli/exports/index.ts'

const manifest = `
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      tolerations: [{key: a, effect: NoExecute, tolerationSeconds: 9223372036854775807}]
      containers: [{name: web, image: skedia.local/web:1, args: [., 22:30]}]
`

void t.test(
  "values pass unchanged from a manifest through the controllers' and the kubelet's writes",
  async (t) => {
    const manifests = [t.testdir({ 'web.yaml': manifest })]
    await using cluster = await startCluster({ isolation: 'sim', members: 1, nodes: 1, manifests })
    const pods = cluster.client.resource(resources.pods, 'default')
    await cluster.waitFor('the pod to start', async () =>
      (await pods.list()).items.some(({ status }) => status?.startTime),
    )
    const { items } = await pods.list()
    t.same(
      items.map(({ spec }) => [String(spec?.tolerations?.[0]?.tolerationSeconds), spec?.containers[0]?.args]),
      [['9223372036854775807', ['.', '22:30']]],
    )
  },
)
