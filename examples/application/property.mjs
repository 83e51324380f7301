// etcd keeps its writes under generated faults of its pods.
import * as fc from 'fast-check'
import { startCluster } from 'skedia'
import { deploy, describeRun, faults, noLostWrites } from 'skedia/testing'

async function etcd({ address }, method, request, signal) {
  const response = await fetch(`http://${address}/v3/kv/${method}`, { method: 'POST', body: JSON.stringify(request), signal })
  if (!response.ok) throw new Error(await response.text())
  return response.json()
}

const client = {
  write: (replica, value, signal) => etcd(replica, 'put', { key: btoa(value) }, signal),
  read: async (replica, signal) => {
    const { kvs = [] } = await etcd(replica, 'range', { key: btoa('\0'), range_end: btoa('\0') }, signal)
    return kvs.map(({ key }) => atob(key))
  },
}

const cluster = await startCluster({ machines: 3, runtime: 'runc', images: ['databases.tar'], timeoutMs: 120_000 })
try {
  const app = await deploy(cluster, { manifests: [new URL('etcd.yaml', import.meta.url)], selector: 'app=etcd' })
  const schedules = faults({ targets: app.targets.pods, timeMs: 6000, countMax: 2 })
  const property = fc.property(schedules, async (schedule) => {
    const run = await app.test(schedule, client)
    console.log(describeRun(run))
    return noLostWrites(run, { onInconclusive: 'fail' })
  })
  await fc.assert(property, { numRuns: 2 })
} finally {
  await cluster.close()
}
