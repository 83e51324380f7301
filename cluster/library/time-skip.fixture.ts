/** Objects and observations that the tests of skipped time share. */
import { type Cluster, resources } from '../../cli/exports/index.ts'

export const minuteMs = 60_000
export const hourMs = 60 * minuteMs
export const dayMs = 24 * hourMs

export const hourlyCronJob = {
  apiVersion: 'batch/v1',
  kind: 'CronJob',
  metadata: { name: 'hourly' },
  spec: {
    schedule: '0 * * * *',
    jobTemplate: {
      spec: {
        template: { spec: { restartPolicy: 'Never', containers: [{ name: 'main', image: 'example:1' }] } },
      },
    },
  },
}

/** Collects the creation time of each Job that completes, by its name. */
export async function completedJobs(cluster: Cluster): Promise<ReadonlyMap<string, string>> {
  const jobs = new Map<string, string>()
  await cluster.runController('jobs', async ({ informer }) => {
    const cache = await informer(resources.jobs)
    cache.onChange({
      update: (_old, { metadata, status }) => {
        if (status?.completionTime) jobs.set(`${metadata.name}`, metadata.creationTimestamp ?? '')
      },
    })
  })
  return jobs
}

/**
 * Returns the values that would change if a Lease expired, a node stopped being Ready, or an apiserver were
 * considered dead.
 */
export async function livenessOf({ client }: Cluster): Promise<unknown> {
  const leases = await client.resource(resources.leases, 'kube-system').list()
  const nodes = await client.resource(resources.nodes).list()
  const slice = await client.resource(resources.endpointSlices, 'default').get('kubernetes')
  return {
    terms: leases.items.map(
      ({ metadata }) => /"id":"[^"]*"/.exec(Object.values(metadata.annotations ?? {}).join())?.[0],
    ),
    conditions: nodes.items.map(({ status }) => status?.conditions?.map((each) => each.lastTransitionTime)),
    endpoints: slice.metadata.resourceVersion,
  }
}
