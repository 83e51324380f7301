/** The request context and result types shared by all registry writes. */
import type { TermId } from '../../lib/api/coordination/leader-term.ts'
import type { CostListener, Kind, KubeObject } from '../../lib/api/kind.ts'
import type { Lap } from '../../lib/platform/instrumentation/timeline.ts'
import type { Attributes } from '../admission/plugin.ts'
import type { User } from '../authn/user.ts'
import type { Parents } from '../storage/parents.ts'
import type { StoredObject } from '../storage/stored-object.ts'
import { fromStorage, prepare } from './conversion.ts'

/** One write request. */
export interface WriteScope {
  readonly kind: Kind
  /** '' for cluster-scoped kinds. */
  readonly namespace: string
  readonly subresource: string
  readonly user: User
  /** Set if a leader has made the request conditional on its term. */
  readonly term?: TermId | undefined
  readonly verb?: string
  readonly dryRun: boolean
  readonly fieldManager: string
  /** Whether the request is a server-side apply. */
  readonly isApply: boolean
  /** Skips admission, which already ran on the subresource's request body. */
  readonly isAdmitted?: boolean
  readonly warnings: string[]
  /** Audit annotations. */
  readonly annotations?: Record<string, string> | undefined
  /** Receives the cost of CEL expressions as they run. */
  readonly onCost?: CostListener | undefined
  /** Set while a latency profile is recorded. */
  readonly lap?: Lap | undefined
  /** The target object, if it was already read from the store during this request. */
  readonly prefetched?: StoredObject | undefined
  /** The write commits only while these parents admit it. Unset for the apiserver's own writes. */
  readonly parents?: Parents | undefined
}

export const ownUser: User = { name: 'system:apiserver', uid: '', groups: ['system:masters'], extra: {} }

/** The scope of a write that the apiserver makes as its own user. */
export function ownScope(kind: Kind, { namespace = '', subresource = '' } = {}): WriteScope {
  return {
    kind,
    namespace,
    subresource,
    user: ownUser,
    dryRun: false,
    fieldManager: 'apiserver',
    isApply: false,
    warnings: [],
  }
}

/** The object that was stored, or that a dry run would have stored. */
export interface WriteOutcome {
  readonly object: KubeObject
  readonly created: boolean
  /** The bytes that were written, if any. A response can reuse them. */
  readonly stored?: StoredObject
}

/** Builds the admission attributes of a write. */
export function attributesOf(
  {
    kind,
    subresource,
    namespace,
    user,
    term,
    verb,
    dryRun,
    fieldManager,
    warnings,
    annotations,
    onCost,
    parents,
  }: WriteScope,
  write: Pick<Attributes, 'operation' | 'name' | 'object' | 'oldObject' | 'deleteOptions'>,
): Attributes {
  return {
    kind,
    subresource,
    namespace,
    user,
    term,
    verb,
    dryRun,
    fieldManager,
    warnings,
    annotations,
    onCost,
    parents,
    ...write,
  }
}

/**
 * Runs one phase of admission. For a latency profile, the time before the phase is recorded as validation.
 */
export function admitting<T>({ lap }: WriteScope, phase: () => Promise<T>): Promise<T> {
  lap?.('validation')
  return lap ? phase().finally(() => lap('admission')) : phase()
}

/** The outcome of a write that reached the store. The object is decoded only if a caller reads it. */
export async function writtenOutcome(
  kind: Kind,
  stored: StoredObject,
  created: boolean,
): Promise<WriteOutcome> {
  await prepare(kind, [stored])
  return new Written(kind, stored, created)
}

/**
 * A class, because V8 allocates the getter of an object literal in the old generation, where it would keep
 * `stored` alive.
 */
class Written implements WriteOutcome {
  readonly #kind: Kind
  readonly stored: StoredObject
  readonly created: boolean

  constructor(kind: Kind, stored: StoredObject, created: boolean) {
    this.#kind = kind
    this.stored = stored
    this.created = created
  }

  get object(): KubeObject {
    return fromStorage(this.#kind, this.stored)
  }
}
