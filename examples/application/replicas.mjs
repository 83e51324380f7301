// Deploys the pods db-0 to db-2. Each has a Service with a fixed address, and NodePorts on 127.0.0.1.
import { resources } from 'skedia'

export const replicas = [0, 1, 2].map((index) => ({
  name: `db-${index}`,
  address: `10.96.0.${100 + index}`,
  nodePorts: [30_100 + index, 30_110 + index],
}))

/** Replaces any earlier pods, so that each schedule starts from the same state. */
export async function deploy(cluster, database) {
  const pods = cluster.client.resource(resources.pods, 'default')
  for (const pod of (await pods.list()).items) await pods.delete(pod.metadata.name)
  await cluster.waitFor('the old pods to end', async () => (await pods.list()).items.length === 0)
  for (const replica of replicas) {
    const { name, address, nodePorts } = replica
    const metadata = { name, labels: { name } }
    const ports = nodePorts.map((nodePort, index) => ({ name: `p${index}`, port: 7000 + index, nodePort }))
    const service = { type: 'NodePort', clusterIP: address, selector: { name }, ports }
    const container = { name, image: 'example.test/databases:1', command: ['sh', '-c', database.script(replica)] }
    await cluster.apply(
      { apiVersion: 'v1', kind: 'Service', metadata, spec: service },
      { apiVersion: 'v1', kind: 'Pod', metadata, spec: { containers: [container], terminationGracePeriodSeconds: 1 } },
    )
  }
  await cluster.waitFor(`${database.name} to start`, database.read)
}
