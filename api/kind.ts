/**
 * A kind, as data plus pure functions: what the apiserver needs to serve a resource, and what clients need
 * to address it. One file per kind in `api/<group>/`, one line in `api/catalog.ts`.
 *
 * Pure: no clock, no randomness, no I/O. Objects are never changed in place; functions give new ones.
 */
import type { Schema } from './apiextensions/json-schema.ts'
import type { FieldError } from './meta/field-error.ts'
import type { ObjectMeta } from './types.ts'

/** Any Kubernetes object at rest: the fields that all share, the others unknown until a kind is known. */
export interface KubeObject {
  readonly apiVersion: string
  readonly kind: string
  readonly metadata: ObjectMeta
  readonly [field: string]: unknown
}

/** What identifies a resource on the wire. Enough for a client. */
export interface Resource<T = KubeObject> {
  /** '' for core. */
  readonly group: string
  readonly version: string
  readonly kind: string
  /** Plural, lower case: the path segment. */
  readonly resource: string
  readonly namespaced: boolean
  /** Carries the object's type; never set. */
  readonly __type?: T
}

/** One column of `kubectl get` (Table). `cell` gets the object and the wall clock in milliseconds. */
export interface Column<T> {
  readonly name: string
  readonly type: 'string' | 'integer' | 'number' | 'boolean' | 'date'
  readonly format?: string
  readonly description: string
  /** 0: always shown; more: with `-o wide`. */
  readonly priority: number
  readonly cell: (object: T, nowMs: number) => string | number | boolean | null
}

export type Verb = 'create' | 'get' | 'list' | 'watch' | 'update' | 'patch' | 'delete' | 'deletecollection'

/** Where `/scale` finds its three fields, as paths from the object's root. */
export interface ScalePaths {
  readonly specReplicas: readonly string[]
  readonly statusReplicas: readonly string[]
  /** A LabelSelector or a plain label map in the object, given as text in Scale's status. */
  readonly selector: readonly string[]
}

/** How objects lie in the store where that is not how they are served: custom resources. */
export interface StoredForm {
  readonly apiVersion: string
  /** The stored object in this kind's version; the very same reference where nothing differs. */
  readonly read: (stored: KubeObject) => KubeObject
  /** The object as it is to be stored. */
  readonly write: (object: KubeObject) => KubeObject | Promise<KubeObject>
  /** Where somebody else converts: all at once, in the same order. `read` is not called then. */
  readonly convert?: (stored: readonly KubeObject[]) => Promise<readonly KubeObject[]>
}

/** A path below an object besides `/status` and `/scale`, which `hasStatus` and `scale` state. */
export interface Subresource {
  /** 'log', 'eviction', 'token'… */
  readonly name: string
  /** As discovery lists them. */
  readonly verbs: readonly Verb[]
  /** What the body is: 'Eviction' of policy/v1, say. */
  readonly group: string
  readonly version: string
  readonly kind: string
}

/** The parts of metadata that a status strategy may leave as they were. */
export type StatusKept = 'labels' | 'annotations' | 'finalizers' | 'ownerReferences'

/** For `statusKeeps`: `/status` changes nothing of the metadata. */
export const allMetadata: readonly StatusKept[] = ['labels', 'annotations', 'finalizers', 'ownerReferences']

/** Hears the cost of each step of CEL. What it throws ends the evaluation and reaches the caller. */
export type CostListener = (cost: number) => void

export interface Kind<T = KubeObject> extends Resource<T> {
  readonly singular: string
  readonly listKind: string
  readonly shortNames: readonly string[]
  readonly categories: readonly string[]
  readonly verbs: readonly Verb[]
  /**
   * Key of the type in `api/meta/schema` ("io.k8s.api.core.v1.Pod") and, with the first dots changed, in the
   * protobuf table.
   */
  readonly definition: string
  /** Custom resources: the schema that their definition states, in place of one in the schema table. */
  readonly schema?: Schema
  /** Changes whenever `schema` may have. */
  readonly schemaRevision?: string
  /** Path below `/registry/` at which upstream stores it: "pods", "services/specs", "minions"… */
  readonly storagePath: string
  readonly storedForm?: StoredForm
  /** How `metadata.name` is checked. */
  readonly nameFormat: 'subdomain' | 'label' | 'service' | 'path-segment'
  /** Has `/status`: the main endpoint keeps `.status`, `/status` keeps everything else. */
  readonly hasStatus: boolean
  /**
   * Metadata that a write to `/status` leaves as it is; everything else of the metadata is taken. Default:
   * nothing.
   */
  readonly statusKeeps?: readonly StatusKept[]
  /** `metadata.generation` counts changes of `spec`. */
  readonly hasGeneration: boolean
  /** A part of the metadata whose changes count as well. */
  readonly generationCounts?: 'annotations' | 'labels'
  readonly scale?: ScalePaths
  readonly subresources: readonly Subresource[]
  /** PUT of a missing object creates it (few kinds). */
  readonly createsOnUpdate?: boolean
  /** PUT without a resourceVersion is allowed. */
  readonly updatesUnconditionally: boolean
  /** POST carries something out or answers a question, and nothing is stored (bindings, reviews). */
  readonly isAction?: boolean
  /** DELETE answers with the object's last state instead of a Status. */
  readonly deletionReturnsObject?: boolean
  /** A DELETE without a propagation policy leaves the dependents behind, perhaps with a warning. */
  readonly orphansByDefault?: { readonly warning?: string }
  /** How long the object gets to end unless the DELETE says otherwise; undefined: it has nothing to end. */
  readonly gracePeriodSeconds?: (object: T) => number | undefined
  /** Finalizers outside of the metadata hold the object. */
  readonly hasOwnFinalizers?: (object: T) => boolean
  /** What else changes when the object gets its deletionTimestamp. */
  readonly prepareForDeletion?: (object: T) => T
  /** What to use instead, for a `Warning` on every request. */
  readonly deprecation?: string
  /** Objects vanish this long after their last write (Events). */
  readonly ttlSeconds?: number
  /** Fills defaults. Idempotent. */
  readonly setDefaults: (object: T) => T
  /**
   * Kind-specific cleaning on create (status reset and the like); generic metadata is done by the registry.
   */
  readonly prepareForCreate: (object: T) => T
  /**
   * Kind-specific cleaning on update of the main endpoint; `status` and `generation` are done by the
   * registry.
   */
  readonly prepareForUpdate: (next: T, previous: T) => T
  /** Problems of a new object; metadata is validated by the registry. */
  readonly validate: (object: T, onCost?: CostListener) => readonly FieldError[]
  /** Further problems, of what an object may come to have but not begin with. */
  readonly validateCreate?: (object: T) => readonly FieldError[]
  /** What the author of a valid object should hear; each text begins with its field. */
  readonly warnings?: (object: T) => readonly string[]
  /** Finalizers need a domain, as in `example.com/hold`. */
  readonly hasStrictFinalizers?: boolean
  /** Problems of a change (immutable fields…); `validate(next)` is run as well. */
  readonly validateUpdate: (next: T, previous: T, onCost?: CostListener) => readonly FieldError[]
  /** `validateUpdate` tells all problems of a change by itself: `validate` is for new objects only. */
  readonly judgesChanges?: boolean
  /** Problems of a change through /status. */
  readonly validateStatusUpdate?: (next: T, previous: T, onCost?: CostListener) => readonly FieldError[]
  readonly columns: readonly Column<T>[]
  /** Field selectors beyond metadata.name and metadata.namespace: label -> its text in the object. */
  readonly selectableFields: Readonly<Record<string, (object: T) => string>>
}
