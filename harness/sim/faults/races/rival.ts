/**
 * A user who changes objects of any kind at the worst moment. It knows nothing about workloads or
 * controllers: it finds the relatives of an object by owner references and namespaces, and creates an object
 * again by repeating the request that created it.
 */
import type { Kind, KubeObject } from '../../../../lib/api/kind.ts'
import { trusted, valueAt } from '../../../../lib/api/meta/json.ts'
import { ApiError } from '../../../../lib/api/meta/status.ts'
import { type ComponentClient, type DeleteCallOptions, splitKey } from '../../../../lib/client/index.ts'
import type { ApiWrite } from '../../../../lib/client/model/api-backend.ts'
import type { ObjectChange, ObjectLog, LoggedObject } from '../../../../lib/client/model/object-log.ts'
import { type Clock, sleep } from '../../../../lib/platform/clock.ts'
import { NetworkError } from '../../../../lib/platform/network.ts'
import type { Platform } from '../../../../lib/platform/platform.ts'
import { pick, type Random } from '../../../../lib/platform/random.ts'
import { namespacePrefix } from '../../run/playback.ts'

/** The name of an object, which need not exist. */
export interface RaceSubject {
  readonly kind: Kind
  readonly key: string
}

export type RivalChange = 'touch' | 'raise' | 'delete' | 'replace' | 'disown' | 'copy'

export interface RivalOptions {
  readonly objects: ObjectLog
  readonly api: ComponentClient
  /** Whether the garbage collector runs. Without it, only a background deletion can finish. */
  readonly hasGarbageCollector: boolean
}

export class Rival {
  readonly #objects: ObjectLog
  readonly #api: ComponentClient
  readonly #random: Random
  readonly #clock: Clock
  readonly #policies: readonly DeleteCallOptions['propagationPolicy'][]
  /** By uid, the last change of each object that exists and that the rival may delete. */
  readonly #existing = new Map<string, ObjectChange>()
  #changeCount = 0

  constructor(
    { objects, api, hasGarbageCollector }: RivalOptions,
    { random, clock }: Pick<Platform, 'random' | 'clock'>,
  ) {
    this.#clock = clock
    this.#policies = hasGarbageCollector
      ? ['Background', 'Background', 'Foreground', 'Orphan']
      : ['Background']
    this.#objects = objects
    this.#api = api
    this.#random = random
    objects.onChange((change) => {
      if (change.after && this.#isExpendable(change)) this.#existing.set(change.after.metadata.uid, change)
      else if (change.before) this.#existing.delete(change.before.metadata.uid)
    })
  }

  /** An owner or a dependent of the subject if it has any, and sometimes another object of the users. */
  relativeOf(subject: RaceSubject, body?: unknown): RaceSubject | undefined {
    const last = this.#objects.history(subject.kind, subject.key).at(-1)
    const { uid, ownerReferences = [] } =
      (last?.after ?? last?.before ?? trusted<KubeObject | undefined>(body))?.metadata ?? {}
    const others = [...this.#existing.values()].filter((each) => each !== last)
    const family = others.filter(
      ({ after }) =>
        ownerReferences.some((owner) => owner.uid === after?.metadata.uid) ||
        after?.metadata.ownerReferences?.some((owner) => owner.uid === uid),
    )
    const candidates = family.length > 0 && this.#random.int(4) > 0 ? family : others
    if (candidates.length === 0) return undefined
    // Choose the kind first, because pods would outnumber everything else.
    const kind = pick(this.#random, [...new Set(candidates.map((each) => each.kind))])
    return pick(
      this.#random,
      candidates.filter((each) => each.kind === kind),
    )
  }

  /** Whether the object is gone, and `replace` would bring it back. */
  canRestore(subject: RaceSubject): boolean {
    return !this.#objects.get(subject.kind, subject.key) && this.#isExpendable(subject)
  }

  /**
   * The changes that the rival can make to the object now, and that a component reading the object must
   * notice.
   */
  upsets(subject: RaceSubject): readonly ('raise' | 'replace')[] {
    if (!this.#objects.get(subject.kind, subject.key) || !this.#isExpendable(subject)) return []
    return this.#numbersOf(subject).length > 0 ? ['raise', 'replace'] : ['replace']
  }

  /** Makes the change. If the run depends on the object, the change is replaced by a harmless `touch`. */
  apply(change: RivalChange, subject: RaceSubject): Promise<void> {
    return this.force(this.#isExpendable(subject) ? change : 'touch', subject)
  }

  /**
   * Makes the change even if the run depends on the object. A refused request ends the change without an
   * error.
   */
  async force(change: RivalChange, subject: RaceSubject): Promise<void> {
    const object = this.#objects.get(subject.kind, subject.key)
    if (!object && change !== 'replace') return
    this.#changeCount += 1
    await (object ? this.#send(change, subject, object) : this.#restore(subject)).catch(ignoreRefusal)
  }

  async #send(change: RivalChange, subject: RaceSubject, { metadata }: LoggedObject): Promise<unknown> {
    const { name, namespace } = metadata
    const client = this.#api.resource(subject.kind, namespace)
    const patch = (fields: object) => client.patch(name, { metadata: fields }, { type: 'merge' })
    const original = trusted<KubeObject | undefined>(this.#creationOf(subject)?.body)
    const needsOwner = change === 'disown' || change === 'copy'
    if (!original || change === 'touch' || (needsOwner && !metadata.ownerReferences))
      return patch({ annotations: { rival: String(this.#changeCount) } })
    if (change === 'raise') return this.#raise(subject)
    if (change === 'delete')
      return client.delete(name, { propagationPolicy: pick(this.#random, this.#policies) })
    if (change === 'disown') return patch({ ownerReferences: null })
    if (change === 'copy') {
      // The copy is an orphan that the owner could adopt. Do not copy a ControllerRevision, because its copy
      // would be rolled out, as in Kubernetes. See "a copy of a revision rolls out" in
      // `transcripts/exemptions.txt`.
      if (subject.kind.kind === 'ControllerRevision') return undefined
      const { labels, annotations = {} } = original.metadata
      const own = { name: `copy-${this.#changeCount}`, annotations, ...(labels && { labels }) }
      return client.create({ ...original, metadata: own })
    }
    await client.delete(name, { propagationPolicy: 'Background', gracePeriodSeconds: 0 })
    // Pause briefly, so that components may or may not see the gap, and longer if they have a finalizer to
    // remove.
    const isHeld = this.#objects.get(subject.kind, subject.key) !== undefined
    await sleep(this.#clock, isHeld ? 20 : pick(this.#random, [0, 0, 5]))
    return this.#restore(subject)
  }

  async #raise(subject: RaceSubject): Promise<void> {
    const { name, namespace } = splitKey(subject.key)
    const client = this.#api.resource(subject.kind, namespace)
    // Patch one field at a time, because some are immutable.
    for (const [field, value] of this.#numbersOf(subject)) {
      // A TTL gains an hour, because one more second rarely saves an object that has expired.
      const spec = { [field]: value + (field.startsWith('ttl') ? 3600 : 1) }
      await client.patch(name, { spec }, { type: 'merge' }).catch(ignoreRefusal)
    }
  }

  /** The numeric top-level fields of the object's spec. Empty unless a user has created the object. */
  #numbersOf(subject: RaceSubject): readonly (readonly [field: string, value: number])[] {
    if (this.#creationOf(subject)?.origin.author !== 'user') return []
    const spec = valueAt(this.#objects.get(subject.kind, subject.key), ['spec']) ?? {}
    return Object.entries(spec).filter(([, value]) => typeof value === 'number')
  }

  async #restore(subject: RaceSubject): Promise<unknown> {
    const original = trusted<KubeObject | undefined>(this.#creationOf(subject)?.body)
    const { name, namespace } = splitKey(subject.key)
    const client = this.#api.resource(subject.kind, namespace)
    return original && client.create({ ...original, metadata: { ...original.metadata, name } })
  }

  #creationOf({ kind, key }: RaceSubject): ApiWrite | undefined {
    const creation = this.#objects.history(kind, key).findLast(({ before }) => !before)
    return creation?.causes.find(({ verb }) => verb === 'create')
  }

  /**
   * Whether the run can do without the object. The run needs the cluster's own objects and those of a
   * workload's setup, because nothing would create them again.
   */
  #isExpendable(subject: RaceSubject): boolean {
    const write = this.#creationOf(subject)
    if (!write || trusted<KubeObject>(write.body).metadata.annotations?.['serial']?.startsWith('setup'))
      return false
    const { author } = write.origin
    const { namespace } = splitKey(subject.key)
    if (namespace) return namespace.startsWith(namespacePrefix)
    // As in Kubernetes, a provisioned volume that is deleted before its binding blocks its claim.
    // See "a volume is deleted before its binding" in `transcripts/exemptions.txt`.
    return subject.kind.kind === 'PersistentVolume' ? author === 'user' : author !== 'kubelet'
  }
}

function ignoreRefusal(error: unknown): void {
  if (!(error instanceof ApiError || error instanceof NetworkError)) throw error
}
