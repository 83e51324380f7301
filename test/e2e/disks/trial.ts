/** Deploys databases on claims with disks, writes to them during faults, and counts what they lose. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import type { Schedule } from '../../../lib/faults/fault.ts'
import { writeLayout } from '../../../kubelet/images/image-build.ts'
import { startCluster } from '../../../cluster/library/start-cluster.ts'
import type { Cluster } from '../../../cluster/library/types.ts'
import { createNodePlatform } from '../../../lib/platform/node/platform.ts'
import type { DatabaseDefinition, SetClient } from './databases.ts'

export interface Deployed {
  readonly name: string
  readonly database: DatabaseDefinition
  /** One for each replica. */
  readonly nodes: readonly string[]
  /** Selects the addresses and ports. From 10 to 24. */
  readonly number: number
}

export interface WriteCounts {
  readonly acknowledged: number
  readonly lost: number
}

const callTimeoutMs = 3_000
/** Even without synchronous commits PostgreSQL syncs every 200 ms, so a slow client often loses nothing. */
const writeEveryMs = 2
const reconnectMs = 500
const warmUpWrites = 10

export async function startWithDisks(
  nodes: number,
  databases: readonly Pick<DatabaseDefinition, 'image'>[],
): Promise<Cluster> {
  const layout = mkdtempSync(`${tmpdir()}/skedia-databases-`)
  try {
    const platform = createNodePlatform({ component: 'test', logLevel: 'silent' })
    await writeLayout(
      platform,
      layout,
      databases.map(({ image }) => image()),
    )
    return await startCluster({
      members: 1,
      nodes,
      runtime: 'runc',
      volumeType: 'disk',
      images: [layout],
      timeoutMs: 120_000,
    })
  } finally {
    rmSync(layout, { recursive: true })
  }
}

/** A pod and a claim of the same name. The claim is mounted at /data, and each hostPath below /host. */
export function podWithClaim(
  name: string,
  node: string,
  container: object,
  hostPaths: readonly string[] = [],
) {
  const metadata = { name, labels: { name } }
  const claim = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } }
  const volumeMounts = [
    { name: 'data', mountPath: '/data' },
    ...hostPaths.map((path, at) => ({ name: `host${at}`, mountPath: `/host${path}` })),
  ]
  const pod = {
    nodeSelector: { 'kubernetes.io/hostname': node },
    terminationGracePeriodSeconds: 1,
    enableServiceLinks: false,
    containers: [{ name: 'main', volumeMounts, ...container }],
    volumes: [
      { name: 'data', persistentVolumeClaim: { claimName: name } },
      ...hostPaths.map((path, at) => ({ name: `host${at}`, hostPath: { path } })),
    ],
  }
  return [
    { apiVersion: 'v1', kind: 'PersistentVolumeClaim', metadata, spec: claim },
    { apiVersion: 'v1', kind: 'Pod', metadata, spec: pod },
  ]
}

export async function deployDatabase(cluster: Cluster, deployed: Deployed): Promise<void> {
  const { database } = deployed
  const replicas = replicasOf(deployed)
  const addresses = replicas.map(({ clusterIP }) => clusterIP)
  const image = database.image().name
  for (const { name, node, clusterIP, nodePort } of replicas) {
    const ports = [
      { name: 'client', port: 7000, nodePort },
      { name: 'peer', port: 7001, nodePort: nodePort + 5 },
    ]
    const spec = { type: 'NodePort', clusterIP, selector: { name }, ports }
    const command = ['sh', '-ec', database.script(clusterIP, addresses)]
    await cluster.apply(
      { apiVersion: 'v1', kind: 'Service', metadata: { name }, spec },
      ...podWithClaim(name, node, { image, command, securityContext: { runAsUser: 65_534 } }),
    )
  }
}

/** By database. `set` must be a new name. A write is lost if no replica has it afterwards. */
export async function runDatabaseTrial(
  cluster: Cluster,
  all: readonly Deployed[],
  { set, schedule }: { readonly set: string; readonly schedule: Schedule },
): Promise<Readonly<Record<string, WriteCounts>>> {
  const read = async (deployed: Deployed) => {
    const reads = replicasOf(deployed).map(({ name, nodePort }) =>
      cluster.waitFor(`a read of ${name}`, () =>
        withClient(deployed.database, { nodePort, set }, (client) => client.read()),
      ),
    )
    return new Set((await Promise.all(reads)).flat())
  }
  await Promise.all(all.map(read))
  const writers = all.map((deployed) => ({ deployed, values: new Array<string>() }))
  const ended = new AbortController()
  let count = 0
  const writing = writers.map(async ({ deployed, values }) => {
    const writeAll = async (client: SetClient, deadline: NodeJS.Timeout) => {
      for (; !ended.signal.aborted; await cluster.sleep(writeEveryMs)) {
        const value = String((count += 1))
        await client.add(value)
        values.push(value)
        deadline.refresh()
      }
    }
    while (!ended.signal.aborted)
      for (const { nodePort } of replicasOf(deployed))
        await withClient(deployed.database, { nodePort, set }, writeAll).catch(() =>
          cluster.sleep(reconnectMs),
        )
  })
  try {
    await cluster.waitFor('the first writes', () =>
      writers.every(({ values }) => values.length >= warmUpWrites),
    )
    await cluster.faults.run(schedule)
  } finally {
    ended.abort()
    await Promise.all(writing)
  }
  const tallies = writers.map(async ({ deployed, values }) => {
    const found = await read(deployed)
    return [
      deployed.name,
      { acknowledged: values.length, lost: values.filter((one) => !found.has(one)).length },
    ]
  })
  return Object.fromEntries(await Promise.all(tallies))
}

function replicasOf({ name, nodes, number }: Deployed) {
  return nodes.map((node, at) => ({
    name: `${name}-${at}`,
    node,
    clusterIP: `10.96.0.${10 * number + at}`,
    nodePort: 31_400 + 10 * number + at,
  }))
}

async function withClient<T>(
  database: DatabaseDefinition,
  { nodePort, set }: { readonly nodePort: number; readonly set: string },
  use: (client: SetClient, deadline: NodeJS.Timeout) => Promise<T>,
): Promise<T> {
  const closed = new AbortController()
  const deadline = setTimeout(() => closed.abort(), callTimeoutMs)
  try {
    return await use(database.connect(nodePort, set, closed.signal), deadline)
  } finally {
    clearTimeout(deadline)
    closed.abort()
  }
}
