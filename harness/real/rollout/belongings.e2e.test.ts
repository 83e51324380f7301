/** A test on a cluster that others use too. The pods are simulated, and the clients are functions. */
import { dirname } from 'node:path'
import t from 'tap'
import { attachCluster } from '../../../cluster/library/attach-cluster.ts'
import { startCluster } from '../../../cluster/library/start-cluster.ts'
import { persistentVolumeClaims } from '../../../lib/api/core/persistent-volume-claim.ts'
import { isPodReady } from '../../../lib/api/core/pod-conditions.ts'
import { pods } from '../../../lib/api/core/pod.ts'
import { services } from '../../../lib/api/core/service.ts'
import { verdictText } from '../../report/run-text.ts'
import { deploy } from '../application/application.ts'

const limits = { timeout: 120_000 }
t.setTimeout(2 * limits.timeout)
const owner = await startCluster({ members: 1, nodes: 2 })
t.teardown(() => owner.close())

function statefulSet(namespace: string, name: string) {
  const labels = { app: name }
  const containers = [{ name: 'db', image: 'db:1', ports: [{ containerPort: 80 }] }]
  const claim = {
    metadata: { name: 'data' },
    spec: { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Mi' } } },
  }
  const spec = {
    selector: { matchLabels: labels },
    template: { metadata: { labels }, spec: { containers } },
    volumeClaimTemplates: [claim],
  }
  return { apiVersion: 'apps/v1', kind: 'StatefulSet', metadata: { namespace, name }, spec }
}

/** @returns the UID of its pod */
async function createForeign(namespace: string, name: string): Promise<string | undefined> {
  await owner.apply(statefulSet(namespace, name))
  const get = () => owner.client.resource(pods, namespace).get(`${name}-0`)
  await owner.waitFor(name, async () => isPodReady(await get()))
  return (await get()).metadata.uid
}

for (const [namespace, before] of [
  ['default', ['a-before']],
  ['new', []],
] as const) {
  await t.test(
    `the workloads of others in the namespace ${namespace} are neither disrupted nor removed`,
    { ...limits },
    async (t) => {
      const uids = await Promise.all(before.map((name) => createForeign(namespace, name)))
      const cluster = await attachCluster({ directory: dirname(owner.kubeconfigPath) })
      const app = await deploy(cluster, { manifests: [statefulSet(namespace, 'own')], namespace })
      uids.push(await createForeign(namespace, 'b-during'))
      const values: string[] = []
      const client = {
        write: async (_: unknown, value: string) => values.push(value),
        read: async () => values,
        runsDir: t.testdir(),
      }
      const steps = [
        { kind: 'delete', target: 'any' },
        { kind: 'restart', target: 'all' },
      ] as const
      const run = await app.test({ steps, endpointLagMs: 0 }, client)
      t.equal(run.verdict.result, 'held', verdictText(run))
      await cluster.close()
      const left = (await owner.client.resource(pods, namespace).list()).items
      t.same(
        left.map(({ metadata }) => [metadata.uid, metadata.annotations, metadata.deletionTimestamp]),
        uids.map((uid) => [uid, undefined, undefined]),
      )
      const claims = (await owner.client.resource(persistentVolumeClaims, namespace).list()).items
      t.same(
        claims.map(({ metadata }) => metadata.name),
        [...before, 'b-during'].map((name) => `data-${name}-0`),
      )
      t.same(
        (await owner.client.resource(services, namespace).list({ labelSelector: 'skedia.dev/replica' }))
          .items,
        [],
      )
    },
  )
}
