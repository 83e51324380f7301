/** What every write knows about its request. */
import type { CostListener, Kind, KubeObject } from '../../api/kind.ts'
import type { Attributes } from '../admission/plugin.ts'
import type { User } from '../authn/user.ts'
import type { StoredObject } from '../storage/stored-object.ts'
import { fromStorage, prepare } from './conversion.ts'

/** One write request. */
export interface WriteScope {
  readonly kind: Kind
  /** '' for cluster-scoped kinds. */
  readonly namespace: string
  readonly subresource: string
  readonly user: User
  readonly dryRun: boolean
  readonly fieldManager: string
  /** Present for server-side apply. */
  readonly isApply: boolean
  /** Admission has seen the request in the form in which it was sent, and is not asked again. */
  readonly isAdmitted?: boolean
  readonly warnings: string[]
  /** What the audit log will say of the request. */
  readonly annotations?: Record<string, string> | undefined
  /** Receives the cost of CEL expressions as they run. */
  readonly onCost?: CostListener | undefined
  /** The target object, if it was already read from the store during this request. */
  readonly prefetched?: StoredObject | undefined
}

/** An object as a write left it: stored, or for a dry run as it would be. */
export interface WriteOutcome {
  readonly object: KubeObject
  readonly created: boolean
  /** The bytes that were written, if any. A response can reuse them. */
  readonly stored?: StoredObject
}

/** A write as admission sees it. */
export function attributesOf(
  { kind, subresource, namespace, user, dryRun, fieldManager, warnings, annotations, onCost }: WriteScope,
  write: Pick<Attributes, 'operation' | 'name' | 'object' | 'oldObject' | 'deleteOptions'>,
): Attributes {
  return { kind, subresource, namespace, user, dryRun, fieldManager, warnings, annotations, onCost, ...write }
}

/** The outcome of a write that reached the store. The object is decoded only if a caller reads it. */
export async function writtenOutcome(
  kind: Kind,
  stored: StoredObject,
  created: boolean,
): Promise<WriteOutcome> {
  await prepare(kind, [stored])
  return {
    created,
    stored,
    get object() {
      return fromStorage(kind, stored)
    },
  }
}
