/** What every write knows about its request. */
import type { Kind, KubeObject } from '../../api/kind.ts'
import type { Attributes } from '../admission/plugin.ts'
import type { User } from '../authn/user.ts'
import { costListener, type Weigh } from '../pipeline/weigh.ts'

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
  /** Asked before a large object is worked on. */
  readonly weigh?: Weigh | undefined
}

/** An object as a write left it: stored, or for a dry run as it would be. */
export interface WriteOutcome {
  readonly object: KubeObject
  readonly created: boolean
}

/** A write as admission sees it. */
export function attributesOf(
  { kind, subresource, namespace, user, dryRun, fieldManager, warnings, annotations, weigh }: WriteScope,
  write: Pick<Attributes, 'operation' | 'name' | 'object' | 'oldObject' | 'deleteOptions'>,
): Attributes {
  const onCost = costListener(weigh)
  return { kind, subresource, namespace, user, dryRun, fieldManager, warnings, annotations, onCost, ...write }
}
