/** Deploys a replicated application, gives each replica an address, and tests it for lost writes. */
import { replicaSets } from '../../../lib/api/apps/replica-set.ts'
import { statefulSets } from '../../../lib/api/apps/stateful-set.ts'
import { persistentVolumeClaims } from '../../../lib/api/core/persistent-volume-claim.ts'
import { isPodActive, isPodReady } from '../../../lib/api/core/pod-conditions.ts'
import { pods } from '../../../lib/api/core/pod.ts'
import { services } from '../../../lib/api/core/service.ts'
import { controllerOf } from '../../../lib/api/meta/owner.ts'
import type { Pod } from '../../../lib/api/types.ts'
import type { Schedule } from '../../../lib/faults/fault.ts'
import { deleteObjects, readManifests } from '../../../cluster/library/manifests.ts'
import type { Cluster, Manifest } from '../../../cluster/library/types.ts'
import { withDeadline } from '../../../lib/platform/clock.ts'
import { createNodeClock } from '../../../lib/platform/node/clock.ts'
import { warnOfUnknownOptions } from '../../../lib/platform/node/warnings.ts'
import { untilAborted } from '../../../lib/platform/async/signals.ts'
import { describePod } from '../../../lib/trace/pod-sentences.ts'
import { byName, counted } from '../../../lib/trace/wording.ts'
import type { Run } from '../../checkers/run.ts'
import { ApplicationRun, errorText, type RecorderOptions, valuesOf } from './application-run.ts'
import { podTarget, stateOf } from './pod-observer.ts'

export interface DeployOptions {
  /** A label selector for the replicas, such as `app=db`. */
  readonly selector: string
  /** Omit them for an application that you have installed yourself, for example with Helm. */
  readonly manifests?: readonly Manifest[]
  /** Of the replicas. Default `default`. */
  readonly namespace?: string
}

/** A pod. Its addresses work from the host, also while it is unready or partitioned, and after a restart. */
export interface Replica {
  readonly name: string
  /** `127.0.0.1:port` */
  readonly address: string
  /** The port on 127.0.0.1 that leads to the pod's first `containerPort`. */
  readonly port: number
  /** The same for each `containerPort`, by its number and by its name. */
  readonly ports: Readonly<Record<string, number>>
}

export interface ApplicationClient extends RecorderOptions {
  /** Stores `value` through this replica, as `perform` of `Recorder.write` does. */
  write(replica: Replica, value: string, signal: AbortSignal): unknown
  /** Returns all values, as this replica has them. It is called until all replicas agree. */
  read(replica: Replica, signal: AbortSignal): Promise<Iterable<string | number>>
}

export interface Application {
  readonly replicas: readonly Replica[]
  /** The replicas, and the nodes on which they were first deployed, for `faults({ targets })`. */
  readonly targets: { readonly pods: readonly string[]; readonly nodes: readonly string[] }
  /**
   * Writes to every replica during the schedule, waits for the recovery, and reads. A StatefulSet of the
   * manifests begins each test with new pods and claims.
   * @throws Error if the application does not work before the first fault
   */
  test(schedule: Schedule, client: ApplicationClient): Promise<Run>
}

/** The StatefulSet controller sets it, so it also selects a pod's successor. */
const podNameLabel = 'statefulset.kubernetes.io/pod-name'
const retryMs = 250
const readTimeoutMs = 10_000

/** Resolves when all replicas are ready. @throws Error that says why they are not */
export async function deploy(cluster: Cluster, options: DeployOptions): Promise<Application> {
  warnOfUnknownOptions('deploy', options, ['selector', 'manifests', 'namespace'])
  if (typeof options?.selector !== 'string' || options.selector === '')
    throw new RangeError("deploy needs a selector for the replicas, such as { selector: 'app=db' }")
  const { selector, manifests = [], namespace = 'default' } = options
  const deployment = { cluster, selector, manifests, namespace }
  const found = await start(deployment)
  const replicas = await Promise.all(found.map((pod) => expose(deployment, pod)))
  let isUsed = false
  return {
    replicas,
    targets: {
      pods: found.map(({ metadata }) => podTarget(metadata)),
      nodes: [...new Set(found.map(({ spec }) => `node/${spec?.nodeName}`))].sort(byName),
    },
    test: async (schedule, client) => {
      if (typeof client?.write !== 'function' || typeof client.read !== 'function')
        throw new RangeError('test(schedule, { write, read }) needs both functions')
      if (isUsed) await replace(deployment, found)
      isUsed = true
      return test(deployment, replicas, schedule, client)
    },
  }
}

interface Deployment extends Required<DeployOptions> {
  readonly cluster: Cluster
}

async function test(
  deployment: Deployment,
  replicas: readonly Replica[],
  schedule: Schedule,
  { write, read, ...options }: ApplicationClient,
): Promise<Run> {
  const { cluster, selector } = deployment
  const readAll = () => {
    const startMs = cluster.nowMs()
    // A read that hangs is soon repeated, and one that is only slow gets more time at each attempt.
    const attempt = () => agreedValues(replicas, read, readTimeoutMs + Math.round(cluster.nowMs() - startMs))
    return until(cluster, 'equal reads from all replicas', attempt)
  }
  const run = new ApplicationRun(cluster, { title: selector, ...options })
  const clients = replicas.map(
    (replica) => () => run.write(replica.name, (value, signal) => write(replica, value, signal)),
  )
  const untilWorking = () =>
    run.recovery(() =>
      until(cluster, 'ready replicas and a write', async () => {
        const results = await Promise.all(clients.map((client) => client()))
        await readyPods(deployment)
        if (!results.includes(true)) throw new Error('no replica acknowledges a write')
        return true
      }),
    )
  await run
    .recovery(readAll)
    .then(untilWorking)
    .catch((cause: unknown) => {
      const { verdict, directory } = run.result()
      const lines = [
        errorText(cause),
        ...(verdict.coverage?.warnings ?? []),
        ...(directory ? [`see ${directory}/report.html`] : []),
      ]
      throw new Error(lines.join('\n  '), { cause })
    })
  await run.run(schedule, clients)
  // The verdict has the error.
  await untilWorking()
    .then(() => run.read(readAll))
    .catch(() => {})
  return run.result()
}

/** A former primary may still have the writes that it is about to discard, so one replica is not enough. */
async function agreedValues(
  replicas: readonly Replica[],
  read: ApplicationClient['read'],
  timeoutMs: number,
): Promise<readonly string[]> {
  const reads: { readonly name: string; readonly values: readonly string[] }[] = []
  // In turn, because the reader of a queue hides its messages from the others until it returns them.
  for (const replica of replicas) {
    const found = await withDeadline(
      { clock: createNodeClock(), timeoutMs, attempted: 'the read' },
      async (signal) => untilAborted(Promise.resolve(read(replica, signal)), signal),
    ).catch((cause: unknown) => {
      throw new Error(`cannot read ${replica.name}: ${errorText(cause)}`, { cause })
    })
    reads.push({ name: replica.name, values: valuesOf(found) })
  }
  const all = new Set(reads.flatMap(({ values }) => values))
  const lacks = reads
    .filter(({ values }) => values.length < all.size)
    .map(({ name, values }) => `${name} lacks ${counted(all.size - values.length, 'value')}`)
  if (lacks.length > 0) throw new Error(`the replicas disagree: ${lacks.join(', ')}`)
  return [...all]
}

async function start(deployment: Deployment): Promise<readonly Pod[]> {
  const { cluster, manifests, selector } = deployment
  await cluster.apply(...manifests)
  return until(cluster, `the pods of ${selector}`, () => readyPods(deployment))
}

/** In a property test, a schedule must not inherit the roles and the damage that an earlier one has left. */
async function replace(deployment: Deployment, replicas: readonly Pod[]): Promise<void> {
  const { cluster, manifests, namespace, selector: labelSelector } = deployment
  const sets = readManifests(manifests).filter(({ kind }) => kind === statefulSets.kind)
  const owners = replicas.map((pod) => sets.find(({ metadata }) => metadata.name === controllerOf(pod)?.name))
  if (owners.includes(undefined)) return
  const claims = cluster.client.resource(persistentVolumeClaims, namespace)
  const ownPods = cluster.client.resource(pods, namespace)
  // The volume of a claim template has the template's name.
  const isOwn = (claim: string): boolean =>
    replicas.some(({ metadata, spec }) =>
      spec?.volumes?.some(
        ({ name, persistentVolumeClaim }) =>
          claim === persistentVolumeClaim?.claimName && claim === `${name}-${metadata.name}`,
      ),
    )
  await deleteObjects(
    cluster.client,
    sets.filter((set) => owners.includes(set)),
  )
  await until(cluster, 'the deletion of the previous pods and claims', async () => {
    await ownPods.deleteCollection({ labelSelector, gracePeriodSeconds: 1 })
    const left = (await claims.list()).items.map(({ metadata }) => `${metadata.name}`).filter(isOwn)
    for (const name of left) await claims.delete(name)
    return left.length + (await ownPods.list({ labelSelector })).items.length === 0
  })
  await start(deployment)
}

/** @throws Error unless all the replicas that their owners want are ready */
async function readyPods({ cluster: { client }, namespace, selector }: Deployment): Promise<readonly Pod[]> {
  const found = (await client.resource(pods, namespace).list({ labelSelector: selector })).items.filter(
    isPodActive,
  )
  if (found.length === 0) throw new Error(`no pod in the namespace ${namespace} matches ${selector}`)
  const unready = found.filter((pod) => !isPodReady(pod))
  if (unready.length > 0)
    throw new Error(
      unready.map((pod) => `${podTarget(pod.metadata)} is ${describePod(stateOf(pod))}`).join('; '),
    )
  const owners = [
    ...(await client.resource(statefulSets, namespace).list()).items,
    ...(await client.resource(replicaSets, namespace).list()).items,
  ]
  for (const { kind, metadata, spec } of owners) {
    const { length } = found.filter((pod) => controllerOf(pod)?.uid === metadata.uid)
    if (length > 0 && length < (spec?.replicas ?? 1))
      throw new Error(
        `${selector} matches ${length} of the ${spec?.replicas} pods of ${kind} ${metadata.name}`,
      )
  }
  return found.sort((a, b) => byName(`${a.metadata.name}`, `${b.metadata.name}`))
}

async function expose(
  { cluster, namespace }: Deployment,
  { metadata: { name = '', labels }, spec }: Pod,
): Promise<Replica> {
  const declared = (spec?.containers ?? [])
    .flatMap(({ ports = [] }) => ports)
    .filter(({ protocol }) => protocol === 'TCP')
  const [first] = declared
  if (first === undefined) throw new Error(`cannot reach the pod ${name}: declare a TCP containerPort in it`)
  const selector = { [podNameLabel]: name }
  if (!labels?.[podNameLabel])
    await cluster.client
      .resource(pods, namespace)
      .patch(name, { metadata: { labels: selector } }, { type: 'merge' })
  const metadata = { namespace, name: `skedia-${name.slice(-56).replaceAll('.', '-')}` }
  const numbers = [...new Set(declared.map(({ containerPort }) => containerPort))]
  await cluster.apply({
    apiVersion: 'v1',
    kind: 'Service',
    metadata,
    spec: {
      type: 'NodePort',
      selector,
      publishNotReadyAddresses: true,
      ports: numbers.map((port) => ({ name: `port-${port}`, port })),
    },
  })
  const service = await cluster.client.resource(services, namespace).get(metadata.name)
  const nodePortOf = (number: number): number =>
    Number(service.spec?.ports?.find(({ port }) => port === number)?.nodePort)
  const ports = declared.flatMap(({ containerPort, name = containerPort }) =>
    [containerPort, name].map((key) => [key, nodePortOf(containerPort)]),
  )
  const port = nodePortOf(first.containerPort)
  return { name, address: `127.0.0.1:${port}`, port, ports: Object.fromEntries(ports) }
}

/**
 * `waitFor` at a pace that leaves a starting application some CPU time. It does not sleep within the probe,
 * which would then write or read after the wait has timed out.
 */
function until<T>(cluster: Cluster, what: string, probe: () => Promise<T>) {
  let dueMs = -Infinity
  const postpone = (): void => void (dueMs = cluster.nowMs() + retryMs)
  return cluster.waitFor(what, async () => (cluster.nowMs() < dueMs ? undefined : probe().finally(postpone)))
}
