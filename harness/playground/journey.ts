/** Follows the newest Deployment through the components, and describes each write that is made for it. */
import type { MemoryCluster } from '../../cluster/library/memory-cluster.ts'
import { isPodReady } from '../../lib/api/core/pod-conditions.ts'
import { trusted } from '../../lib/api/meta/json.ts'
import type { Deployment, Pod, ReplicaSet } from '../../lib/api/types.ts'
import { counted, describeDuration, listed } from '../../lib/trace/wording.ts'
import type { JourneyStage, JourneyView } from './protocol.ts'
import type { CopiedObject } from './stored-objects.ts'

export class Journey {
  readonly #cluster: MemoryCluster
  #view: JourneyView | undefined
  #startMs = 0
  /** The uids of the Deployment, and of its first ReplicaSet and pod. */
  #uids: { deployment?: string; replicaSet?: string; pod?: string } = {}

  constructor(cluster: MemoryCluster) {
    this.#cluster = cluster
  }

  get view(): JourneyView | undefined {
    return this.#view
  }

  hasReached(stage: JourneyStage): boolean {
    return this.#view?.sentences[stage] !== undefined
  }

  /** Call when a manifest is sent. The first Deployment that is created afterwards is followed. */
  begin(): void {
    this.#view = undefined
    this.#uids = {}
    this.#startMs = this.#cluster.platform.clock.monotonicMs()
  }

  see(object: CopiedObject): void {
    const { uid, ownerReferences = [] } = object.metadata
    const isOwnedBy = (owner: string | undefined): boolean => ownerReferences.some((one) => one.uid === owner)
    const uids = this.#uids
    if (
      object.kind === 'Deployment' &&
      object.metadata.generation === 1 &&
      trusted<Deployment>(object).status?.observedGeneration === undefined
    )
      uids.deployment ??= uid
    if (object.kind === 'ReplicaSet' && isOwnedBy(uids.deployment)) uids.replicaSet ??= uid
    if (object.kind === 'Pod' && isOwnedBy(uids.replicaSet)) uids.pod ??= uid
    if (uid === uids.deployment) this.#seeDeployment(object)
    if (uid === uids.replicaSet) this.#seeReplicaSet(object)
    if (uid === uids.pod) this.#seePod(object)
  }

  #seeDeployment(object: CopiedObject): void {
    const { name, resourceVersion } = object.metadata
    const { spec, status } = trusted<Deployment>(object)
    this.#view ??= { name, sentences: {} }
    this.#note(
      'stored',
      () =>
        `The apiserver accepted the Deployment ${name}. It filled in what the manifest left out, such as the strategy ${spec?.strategy?.type}, and sent the store one transaction.`,
    )
    this.#note(
      'committed',
      () =>
        `${this.#describeCommit()} The Deployment became revision ${resourceVersion} of the store, ${this.#elapsed()} after it was sent.`,
    )
    const available = status?.availableReplicas
    if (available !== undefined && available === spec?.replicas)
      this.#note(
        'available',
        () =>
          `${name} now reports ${available} of ${counted(available, 'pod')} available, in revision ${resourceVersion}. All of this took ${this.#elapsed()}.`,
      )
  }

  #seeReplicaSet(object: CopiedObject): void {
    const wanted = counted(trusted<ReplicaSet>(object).spec?.replicas ?? 0, 'pod')
    this.#note(
      'replica-set',
      () =>
        `After ${this.#elapsed()}, the Deployment controller in ${this.#leaseHolder('c')} created the ReplicaSet ${object.metadata.name}, which asks for ${wanted}.`,
    )
  }

  #seePod(object: CopiedObject): void {
    const { name } = object.metadata
    const pod = trusted<Pod>(object)
    const node = pod.spec?.nodeName
    this.#note(
      'pod',
      () =>
        `After ${this.#elapsed()}, the ReplicaSet controller in ${this.#leaseHolder('c')} created the pod ${name}. So far the pod is only a record in the store.`,
    )
    if (node)
      this.#note(
        'scheduled',
        () =>
          `After ${this.#elapsed()}, the scheduler ${this.#leaseHolder('s')} bound ${name} to the node ${node}.`,
      )
    if (isPodReady(pod))
      this.#note(
        'running',
        () =>
          `After ${this.#elapsed()}, the kubelet of ${node} reported that ${name} is running and ready, with the address ${pod.status?.podIP}.`,
      )
  }

  /** Only the first sentence of a stage is kept. */
  #note(stage: keyof JourneyView['sentences'], describe: () => string): void {
    const view = this.#view
    if (view && view.sentences[stage] === undefined)
      this.#view = { ...view, sentences: { ...view.sentences, [stage]: describe() } }
  }

  #describeCommit(): string {
    const cluster = this.#cluster
    const members = cluster.status().filter(({ term }) => term !== undefined)
    const leader = members
      .filter(({ state }) => state === 'leader')
      .sort((a, b) => Number(b.term) - Number(a.term))[0]
    const raft = leader && cluster.inspect(leader.name).member?.inspect.raft.status()
    if (!leader || !raft) return 'A majority of the members has stored the write.'
    const holds = ({ name }: { readonly name: string }): boolean =>
      raft.progress.some(
        ({ id, matchIndex }) => id === cluster.inspect(name).member?.id && matchIndex >= raft.commitIndex,
      )
    const followers = members.filter((member) => member !== leader && holds(member)).map(({ name }) => name)
    return `${leader.name}, the leader of term ${raft.term}, appended the write to its log, and sent it to the others. When ${listed(followers)} had it on disk too, that made a majority of the ${raft.confState.voters.length} members, and the log was committed up to entry ${raft.commitIndex}.`
  }

  #leaseHolder(prefix: 'c' | 's'): string {
    const holder = this.#cluster.status().find(({ name, isLeading }) => isLeading && name.startsWith(prefix))
    return holder?.name ?? 'that held the Lease'
  }

  #elapsed(): string {
    return describeDuration(this.#cluster.platform.clock.monotonicMs() - this.#startMs)
  }
}
