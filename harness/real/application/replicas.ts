/** The pods of an application. Each replica keeps its address and its node when its pod is replaced. */
import { clusterInternals } from '../../../cluster/library/internals.ts'
import { readManifests } from '../../../cluster/library/manifests.ts'
import type { Cluster, Manifest } from '../../../cluster/library/types.ts'
import { replicaSets } from '../../../lib/api/apps/replica-set.ts'
import { statefulSets } from '../../../lib/api/apps/stateful-set.ts'
import { nodes } from '../../../lib/api/core/node.ts'
import { persistentVolumeClaims } from '../../../lib/api/core/persistent-volume-claim.ts'
import { isPodActive, isPodReady } from '../../../lib/api/core/pod-conditions.ts'
import { pods } from '../../../lib/api/core/pod.ts'
import { services } from '../../../lib/api/core/service.ts'
import { controllerOf } from '../../../lib/api/meta/owner.ts'
import type { Pod } from '../../../lib/api/types.ts'
import { parseTarget } from '../../../lib/faults/active/fault-target.ts'
import { Semaphore } from '../../../lib/platform/async/semaphore.ts'
import { isDefined } from '../../../lib/platform/narrowing.ts'
import { byNaturalOrder } from '../../../lib/trace/wording.ts'
import { crashLines } from '../../report/run-text.ts'
import { type ApplicationSite, clientKey, defaultSelector, ownAmong } from '../rollout/site.ts'
import { CrashLog } from './crashes.ts'
import { podNameLabel, podTarget, replicaKey, podStatusEventOf, UnreadyPods } from './pod-observer.ts'
import { readPodsBefore, updatePods } from './pod-update.ts'
import { waitForApplication, untilClientWorks } from './waiting.ts'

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

/** The options of `deploy`, with their defaults. */
interface Deployment extends Pick<ApplicationSite, 'belongings'> {
  readonly cluster: Cluster
  readonly selector: string
  readonly namespace: string
  readonly manifests: readonly Manifest[]
  readonly chart?: unknown
  readonly publish?: boolean
  readonly setup?: (replicas: readonly Replica[]) => unknown
  install(): Promise<void>
}

const noAddresses = { address: '', port: 0, ports: {} }

/** The place of one replica, which successive pods take. Each of them has `label` as its `podNameLabel`. */
interface Slot {
  readonly label: string
  readonly node: string
  readonly addresses: Omit<Replica, 'name'>
  /** The names of all pods that have had this place, as `parseTarget` spells them. */
  readonly targets: Set<string>
  pod: Pod
}

/**
 * Applications that share a cluster also share the taints of its nodes, so they replace their pods in turn.
 */
const turns = new WeakMap<Cluster, Semaphore>()

export class ApplicationReplicas {
  /** The nodes of the replicas, as the targets of faults. */
  readonly nodes: readonly string[]
  /**
   * Whether `renew` discards the data. A chart's data is kept unless there is a `setup`, because the user may
   * have prepared that data with steps that Skedia cannot repeat.
   */
  readonly renewsData: boolean
  readonly #deployment: Deployment
  readonly #slots: readonly Slot[]

  /** Resolves when all replicas are ready and set up. @throws Error that says why they are not */
  static deploy(deployment: Deployment): Promise<ApplicationReplicas> {
    return namingCrashes(deployment, () => ApplicationReplicas.#deploy(deployment))
  }

  static async #deploy(deployment: Deployment): Promise<ApplicationReplicas> {
    const { cluster, manifests, selector } = deployment
    const before =
      manifests.length > 0 || deployment.chart
        ? await waitForApplication(cluster, 'the API', () => readPodsBefore(deployment))
        : undefined
    await deployment.install()
    await updatePods(deployment, before)
    const found = await waitForApplication(
      cluster,
      selector === defaultSelector ? 'the pods' : `the pods of ${selector}`,
      async () => requireReady(deployment, await activePods(deployment)),
    )
    const slots = found.map(async (pod) => ({
      label: pod.metadata.labels?.[podNameLabel] ?? `${pod.metadata.name}`,
      node: `${pod.spec?.nodeName}`,
      addresses: deployment.publish === false ? noAddresses : await expose(deployment, pod),
      targets: new Set<string>(),
      pod,
    }))
    const replicas = new ApplicationReplicas(deployment, await Promise.all(slots))
    await replicas.findPods()
    await replicas.#setUp()
    return replicas
  }

  private constructor(deployment: Deployment, slots: readonly Slot[]) {
    this.#deployment = deployment
    this.#slots = slots
    this.nodes = [...new Set(slots.map(({ node }) => `node/${node}`))].sort(byNaturalOrder)
    this.renewsData =
      deployment.setup !== undefined ||
      slots.every(({ pod }) => this.#isInManifests(statefulSets.kind, controllerOf(pod)?.name))
  }

  get current(): readonly Replica[] {
    return this.#slots.map(({ pod, addresses }) => ({ name: `${pod.metadata.name}`, ...addresses }))
  }

  get namespace(): string {
    return this.#deployment.namespace
  }

  get targets(): readonly string[] {
    return this.#slots.map(({ pod }) => podTarget(pod.metadata))
  }

  /**
   * Maps a target that names a replica's earlier pod to its current pod, because the successor of a
   * Deployment's pod has another name. Any other target is returned unchanged.
   */
  currentTarget(target: string): string {
    const { name } = parseTarget(target)
    const slot = this.#slots.find(({ targets }) => targets.has(name))
    return slot ? podTarget(slot.pod.metadata) : target
  }

  /** @throws Error unless all the replicas that their owners want are ready */
  async requireReady(): Promise<void> {
    await requireReady(this.#deployment, await this.findPods())
  }

  /** Follows a change of the template or the settings since `deploy`, as by `helm upgrade`. */
  async update(): Promise<void> {
    const { cluster, selector } = this.#deployment
    await namingCrashes(this.#deployment, async () => {
      if (await updatePods(this.#deployment))
        await waitForApplication(cluster, `the new pods of ${selector}`, () =>
          this.requireReady().then(() => true),
        )
    })
  }

  /** Replaces pods, so that a test inherits no roles, damage or kubelet back-off from an earlier test. */
  async renew(): Promise<void> {
    const { cluster } = this.#deployment
    const turn = turns.get(cluster) ?? new Semaphore(1)
    turns.set(cluster, turn)
    await turn.run(() => namingCrashes(this.#deployment, () => this.#renew()))
  }

  async #renew(): Promise<void> {
    await waitForApplication(this.#deployment.cluster, 'the API', () => this.findPods())
    const replaceable = this.#slots.filter(
      ({ pod }) =>
        controllerOf(pod) ?? (this.renewsData && this.#isInManifests(pods.kind, pod.metadata.name)),
    )
    if (this.renewsData) {
      if (replaceable.length > 0) await this.#replace(replaceable).then(() => this.#setUp())
      return
    }
    // Replace one pod at a time, as in a rolling update, so that the application keeps what it has only in
    // memory.
    for (const slot of replaceable) {
      const { volumes = [], nodeName } = slot.pod.spec ?? {}
      const wouldLoseData =
        volumes.some((one) => one.emptyDir) && !volumes.some((one) => one.persistentVolumeClaim)
      const hasChanged = podStatusEventOf(slot.pod).restarts > 0 || nodeName !== slot.node
      if (hasChanged && !wouldLoseData) await this.#replace([slot])
    }
  }

  async #setUp(): Promise<void> {
    const { cluster, setup } = this.#deployment
    if (setup) await untilClientWorks(cluster, 'the setup', async () => [await setup(this.current)])
  }

  /**
   * Replaces pods on the same nodes. Each node temporarily gets a taint of its own, and a new pod gets the
   * toleration for its replica's node. The toleration is added only once the old pods are gone, because the
   * new pod could otherwise copy their data.
   */
  async #replace(slots: readonly Slot[]): Promise<void> {
    const { cluster, manifests, namespace, selector } = this.#deployment
    const claims = this.renewsData ? slots.flatMap(({ pod }) => this.#ownClaimsOf(pod)) : []
    const podClient = cluster.client.resource(pods, namespace)
    const claimClient = cluster.client.resource(persistentVolumeClaims, namespace)
    const oldClaims = (await claimClient.list()).items.filter(({ metadata }) =>
      claims.includes(`${metadata.name}`),
    )
    const oldUids = [...oldClaims, ...slots.map(({ pod }) => pod)].map(({ metadata }) => metadata.uid)
    try {
      await waitForApplication(cluster, 'the taints of the nodes', () => setTaints(cluster, true))
      await waitForApplication(cluster, 'the deletion of the previous pods and claims', async () => {
        let leftCount = 0
        for (const client of [claimClient, podClient])
          for (const { metadata } of (await client.list()).items) {
            if (!oldUids.includes(metadata.uid)) continue
            leftCount += 1
            await client.delete(`${metadata.name}`, {
              gracePeriodSeconds: 1,
              preconditions: { uid: metadata.uid },
            })
          }
        return leftCount === 0
      })
      if (this.renewsData) await cluster.apply(...manifests)
      await waitForApplication(cluster, `the new pods of ${selector}`, async () => {
        const found = await this.findPods()
        for (const pod of found) await this.#admit(pod)
        // In a rolling replacement, only this pod must be ready. The others may be unready until their own
        // turn.
        if (
          this.renewsData ||
          slots.some(({ pod }) => oldUids.includes(pod.metadata.uid) || !isPodReady(pod))
        )
          await requireReady(this.#deployment, found)
        return true
      })
    } finally {
      await waitForApplication(cluster, 'the removal of the taints', () => setTaints(cluster, false))
    }
  }

  async #admit({ metadata, spec: { nodeName, tolerations = [] } = { containers: [] } }: Pod): Promise<void> {
    if (nodeName || tolerations.some(({ key }) => key === replicaKey)) return
    const { cluster, namespace } = this.#deployment
    const value = this.#slots.find(({ pod }) => pod.metadata.uid === metadata.uid)?.node
    const toleration = { key: replicaKey, ...(value ? { value } : { operator: 'Exists' }) }
    const patch = { spec: { tolerations: [...tolerations, toleration] } }
    await cluster.client.resource(pods, namespace).patch(`${metadata.name}`, patch, { type: 'merge' })
  }

  /** Puts each pod into its slot, or into a free one. @returns the active pods */
  async findPods(): Promise<readonly Pod[]> {
    const { cluster, namespace } = this.#deployment
    const found = await activePods(this.#deployment)
    const unlabelled = found.filter(({ metadata }) => !metadata.labels?.[podNameLabel])
    for (const slot of this.#slots) {
      const labelled = found.find(({ metadata }) => metadata.labels?.[podNameLabel] === slot.label)
      const pod = labelled ?? unlabelled.shift()
      if (pod === undefined) continue
      const patch = { metadata: { labels: { [podNameLabel]: slot.label } } }
      if (!labelled)
        await cluster.client.resource(pods, namespace).patch(`${pod.metadata.name}`, patch, { type: 'merge' })
      slot.pod = pod
      slot.targets.add(parseTarget(podTarget(pod.metadata)).name)
    }
    return found
  }

  /** The claims that a StatefulSet (as `<volume>-<pod>`) or the manifests would create again. */
  #ownClaimsOf({ metadata, spec }: Pod): readonly string[] {
    return (spec?.volumes ?? [])
      .map(({ name, persistentVolumeClaim: { claimName } = {} }) => {
        const isListed = this.#deployment.setup && this.#isInManifests(persistentVolumeClaims.kind, claimName)
        return claimName && (isListed || claimName === `${name}-${metadata.name}`) ? claimName : undefined
      })
      .filter(isDefined)
  }

  #isInManifests(kind: string, name: string | undefined): boolean {
    return readManifests(this.#deployment.manifests).some(
      (one) => one.kind === kind && one.metadata.name === name,
    )
  }
}

/** Adds the last lines of the crashed containers to the error of `work`. */
async function namingCrashes<T>(deployment: Deployment, work: () => Promise<T>): Promise<T> {
  try {
    return await work()
  } catch (error) {
    const internals = clusterInternals.get(deployment.cluster)
    if (internals === undefined || internals.closed.aborted || !(error instanceof Error)) throw error
    const log = new CrashLog(internals, -Infinity)
    // Without the API, the error itself is all that is known.
    const found = await activePods(deployment).catch(() => [])
    await internals.track(Promise.all(found.map((pod) => log.observe(pod, podTarget(pod.metadata)))))
    if (log.crashes.length === 0) throw error
    throw new Error([error.message, ...log.crashes.flatMap(crashLines)].join('\n  '), { cause: error.cause })
  }
}

async function setTaints({ client }: Cluster, isTainted: boolean): Promise<true> {
  for (const { metadata, spec } of (await client.resource(nodes).list()).items) {
    const { name = '', resourceVersion } = metadata
    const others = (spec?.taints ?? []).filter(({ key }) => key !== replicaKey)
    const taints = isTainted ? [...others, { key: replicaKey, value: name, effect: 'NoSchedule' }] : others
    if (taints.length === (spec?.taints ?? []).length) continue
    await client
      .resource(nodes)
      .patch(name, { metadata: { resourceVersion }, spec: { taints } }, { type: 'merge' })
  }
  return true
}

async function activePods(deployment: Deployment): Promise<readonly Pod[]> {
  const { cluster, namespace, selector } = deployment
  const { items } = await cluster.client.resource(pods, namespace).list({ labelSelector: selector })
  return (await ownAmong(deployment, items))
    .filter((pod) => isPodActive(pod) && pod.metadata.labels?.[clientKey] === undefined)
    .sort((a, b) => byNaturalOrder(`${a.metadata.name}`, `${b.metadata.name}`))
}

/** @returns `found`. @throws Error unless those are all the pods that their owners want, and are ready */
async function requireReady(
  { cluster: { client }, namespace, selector }: Deployment,
  found: readonly Pod[],
): Promise<readonly Pod[]> {
  if (found.length === 0)
    throw new Error(
      selector === defaultSelector
        ? `the namespace ${namespace} has no pod`
        : `no pod in the namespace ${namespace} matches ${selector}`,
    )
  const unready = found.filter((pod) => !isPodReady(pod))
  if (unready.length > 0) throw new UnreadyPods(unready)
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
  return found
}

/** Gives the pod and its successors a Service with node ports. */
async function expose(
  { cluster, namespace }: Deployment,
  { metadata: { name = '', labels }, spec }: Pod,
): Promise<Omit<Replica, 'name'>> {
  const declared = (spec?.containers ?? [])
    .flatMap(({ ports = [] }) => ports)
    .filter(({ protocol }) => protocol === 'TCP')
  const [first] = declared
  if (first === undefined) throw new Error(`cannot reach the pod ${name}: declare a TCP containerPort in it`)
  const label = labels?.[podNameLabel] ?? name
  const selector = { [podNameLabel]: label }
  const serviceName = `skedia-${label.slice(-56).replaceAll('.', '-')}`
  const metadata = { namespace, name: serviceName, labels: { [replicaKey]: '' } }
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
  const serviceClient = cluster.client.resource(services, namespace)
  clusterInternals
    .get(cluster)
    ?.cleanups?.add(() => serviceClient.deleteCollection({ fieldSelector: `metadata.name=${serviceName}` }))
  const service = await serviceClient.get(metadata.name)
  const nodePortOf = (number: number): number =>
    Number(service.spec?.ports?.find(({ port }) => port === number)?.nodePort)
  const ports = declared.flatMap(({ containerPort, name = containerPort }) =>
    [containerPort, name].map((key) => [key, nodePortOf(containerPort)]),
  )
  const port = nodePortOf(first.containerPort)
  return { address: `127.0.0.1:${port}`, port, ports: Object.fromEntries(ports) }
}
