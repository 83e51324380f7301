/** Helm on a cluster that others use too. The pods are simulated, and the clients are functions. */
import { spawnSync } from 'node:child_process'
import { dirname } from 'node:path'
import t from 'tap'
import { attachCluster } from '../../../cluster/library/attach-cluster.ts'
import { startCluster } from '../../../cluster/library/start-cluster.ts'
import { namespaces } from '../../../lib/api/core/namespace.ts'
import { pods } from '../../../lib/api/core/pod.ts'
import { skipFile } from '../../../lib/platform/testing/skip.ts'
import { verdictText } from '../../report/run-text.ts'
import { deploy } from '../application/application.ts'

if (spawnSync('helm', ['version']).status !== 0) skipFile(t, 'needs helm')

const template = `
apiVersion: apps/v1
kind: Deployment
metadata: {name: {{ .Release.Name }}}
spec:
  selector: {matchLabels: {app: shop}}
  template:
    metadata: {labels: {app: shop}}
    spec: {containers: [{name: shop, image: '{{ .Values.name }}:{{ .Values.tag }}', ports: [{containerPort: 80}]}]}
`

t.setTimeout(120_000)
await t.test(
  'a chart is installed, upgraded with its earlier values, and removed at close',
  { timeout: 120_000 },
  async (t) => {
    const dir = t.testdir({
      shop: {
        'Chart.yaml': 'apiVersion: v2\nname: shop\nversion: 1.0.0',
        templates: { 'shop.yaml': template },
      },
      'values.yaml': 'name: own\ntag: v1',
    })
    const owner = await startCluster({ members: 1 })
    t.teardown(() => owner.close())
    const directory = dirname(owner.kubeconfigPath)
    const options = { chart: `${dir}/shop`, values: [`${dir}/values.yaml`], namespace: 'store' }
    const images = async () =>
      (await owner.client.resource(pods, 'store').list()).items.map(({ spec }) => spec?.containers[0]?.image)
    const cluster = await attachCluster({ directory })
    const app = await deploy(cluster, options)
    const values: string[] = []
    const client = {
      write: async (_: unknown, value: string) => values.push(value),
      read: async () => values,
      runsDir: dir,
    }
    const run = await app.test({ steps: [{ kind: 'upgrade', set: { tag: 'v2' } }], endpointLagMs: 0 }, client)
    t.equal(run.verdict.result, 'held', verdictText(run))
    t.same(await images(), ['own:v2'])

    const second = await attachCluster({ directory })
    await t.rejects(deploy(second, options), /already has a release shop/)
    await second.close()
    t.same(await images(), ['own:v2'], 'a refused installation removes nothing')

    await cluster.close()
    await t.rejects(owner.client.resource(namespaces).get('store'), { code: 404 })
  },
)
