/**
 * A Kind describes a resource with data and pure functions. The apiserver uses it to serve the resource, and
 * clients use it to build requests. Each kind has a file in `lib/api/<group>/` and an entry in
 * `lib/api/catalog.ts`.
 *
 * The functions use no clock, randomness or I/O, and never mutate their arguments.
 */
import type { CrdSchema } from './apiextensions/json-schema.ts'
import type { Features } from './features.ts'
import type { FeatureGate } from './gates.ts'
import type { FieldError } from './meta/field-error.ts'
import type { ObjectMeta } from './types.ts'

/** The fields common to all Kubernetes objects. */
export interface KubeObject {
  readonly apiVersion: string
  readonly kind: string
  readonly metadata: ObjectMeta
  readonly [field: string]: unknown
}

/** Identifies a resource in API requests. Clients need nothing more. */
export interface Resource<T = KubeObject> {
  /** Empty for the core group. */
  readonly group: string
  readonly version: string
  readonly kind: string
  /** The lowercase plural name used in URLs. */
  readonly resource: string
  readonly namespaced: boolean
  /** A phantom field that carries the object type. Never set. */
  readonly __type?: T
}

/** A column in `kubectl get` output. `cell` receives the object and the wall-clock time in milliseconds. */
export interface TableColumn<T> {
  readonly name: string
  readonly type: 'string' | 'integer' | 'number' | 'boolean' | 'date'
  readonly format?: string
  readonly description: string
  /** Columns with a priority above 0 appear only with `-o wide`. */
  readonly priority: number
  readonly cell: (object: T, nowMs: number) => string | number | boolean | null
}

export type Verb = 'create' | 'get' | 'list' | 'watch' | 'update' | 'patch' | 'delete' | 'deletecollection'

/** The paths of the fields that back the `/scale` subresource. */
export interface ScalePaths {
  readonly specReplicas: readonly string[]
  readonly statusReplicas: readonly string[]
  /** Points to a LabelSelector or label map, which is serialized into the Scale's status. */
  readonly selector: readonly string[]
}

/** Converts custom resources between their stored and served versions. */
export interface StoredForm {
  readonly apiVersion: string
  /** Converts to this kind's version. Returns the same object if nothing changes. */
  readonly read: (stored: KubeObject) => KubeObject
  /** Whether reading the object drops a field. */
  readonly hasUnknownFields: (stored: KubeObject) => boolean
  /** Converts to the storage version. */
  readonly write: (object: KubeObject) => KubeObject | Promise<KubeObject>
  /** Converts a batch through a webhook, preserving order. If set, it replaces `read`. */
  readonly convert?: (stored: readonly KubeObject[]) => Promise<readonly KubeObject[]>
}

/** A subresource other than `/status` and `/scale`, which are declared by `hasStatus` and `scale`. */
export interface Subresource {
  /** 'log', 'eviction', 'token'… */
  readonly name: string
  /** The verbs listed in discovery. */
  readonly verbs: readonly Verb[]
  /** The group, version and kind of the body, such as policy/v1 Eviction. */
  readonly group: string
  readonly version: string
  readonly kind: string
}

/** Metadata fields that can be protected from `/status` updates. */
export type StatusKept = 'labels' | 'annotations' | 'finalizers' | 'ownerReferences'

/** A `statusKeeps` value that protects all of these fields. */
export const allMetadata: readonly StatusKept[] = ['labels', 'annotations', 'finalizers', 'ownerReferences']

/** Called with the cost of each CEL step. If it throws, evaluation aborts and the error propagates. */
export type CostListener = (cost: number) => void

export interface Kind<T = KubeObject> extends Resource<T> {
  /** The kind is served only if this feature gate is on. */
  readonly gate?: FeatureGate
  readonly singular: string
  readonly listKind: string
  readonly shortNames: readonly string[]
  readonly categories: readonly string[]
  readonly verbs: readonly Verb[]
  /** The OpenAPI definition name, such as `io.k8s.api.core.v1.Pod`. It is the key into `meta/schema.ts`. */
  readonly definition: string
  /** For custom resources, the CRD's schema. It replaces the entry in the schema table. */
  readonly schema?: CrdSchema
  /** Changes whenever `schema` may have changed. */
  readonly schemaRevision?: string
  /** The key prefix under `/registry/`, as upstream: "pods", "services/specs", "minions"… */
  readonly storagePath: string
  readonly storedForm?: StoredForm
  /** The kind's CRD is being deleted, so no object can be created. */
  readonly isTerminating?: boolean
  /** How `metadata.name` is checked. */
  readonly nameFormat: 'subdomain' | 'label' | 'service' | 'path-segment'
  /** Enables `/status`. Regular updates then ignore `.status`, and status updates ignore the spec. */
  readonly hasStatus: boolean
  /** Metadata fields that a `/status` update cannot change. Defaults to none. */
  readonly statusKeeps?: readonly StatusKept[]
  /** Whether `metadata.generation` is incremented when `spec` changes. */
  readonly hasGeneration: boolean
  /** A metadata field whose changes also increment the generation. */
  readonly generationCounts?: 'annotations' | 'labels'
  readonly scale?: ScalePaths
  readonly subresources: readonly Subresource[]
  /** Whether a PUT creates a missing object. */
  readonly createsOnUpdate?: boolean
  /** PUT without a resourceVersion is allowed. */
  readonly updatesUnconditionally: boolean
  /** POST performs an action or query and stores no object (bindings, reviews). */
  readonly isAction?: boolean
  /** DELETE returns the object's final state instead of a Status. */
  readonly deletionReturnsObject?: boolean
  /** A DELETE without a propagation policy orphans dependents, optionally with a warning. */
  readonly orphansByDefault?: { readonly warning?: string }
  /** The default deletion grace period, or undefined to delete the object immediately. */
  readonly gracePeriodSeconds?: (object: T) => number | undefined
  /** Whether finalizers outside `metadata` block deletion. */
  readonly hasOwnFinalizers?: (object: T) => boolean
  /** Applies further changes when deletionTimestamp is set. */
  readonly prepareForDeletion?: (object: T) => T
  /** A deprecation notice, sent as a `Warning` header with every response. */
  readonly deprecation?: string
  /** The first minor release that sends the notice. By default, all do. */
  readonly deprecatedSince?: number
  /** Objects expire this long after their last write (Events). */
  readonly ttlSeconds?: number
  /** Must be idempotent. With `features`, the fields whose gate is off get no defaults. */
  readonly setDefaults: (object: T, features?: Features) => T
  /** Normalizes a new object, for example by resetting its status. The registry handles common metadata. */
  readonly prepareForCreate: (object: T, features: Features) => T
  /** Normalizes a regular update. The registry handles `status` and `generation`. */
  readonly prepareForUpdate: (next: T, previous: T, features: Features) => T
  /** Normalizes an update through `/status`. */
  readonly prepareForStatusUpdate?: (next: T, previous: T) => T
  /** Validates an object. The registry validates the metadata. */
  readonly validate: (object: T, features: Features, onCost?: CostListener) => readonly FieldError[]
  /** Additional validation that applies only on create. */
  readonly validateCreate?: (object: T, features: Features) => readonly FieldError[]
  /** Warnings for a valid object. Each starts with a field path. */
  readonly warnings?: (object: T, features: Features) => readonly string[]
  /** The warnings that are sent on an update even if the stored object already had them. */
  readonly updateWarnings?: (next: T, previous: T, features: Features) => readonly string[]
  /** Finalizer names must be domain-qualified, as in `example.com/hold`. */
  readonly hasStrictFinalizers?: boolean
  /** Validates an update, for example its immutable fields. `validate(next)` also runs. */
  readonly validateUpdate: (
    next: T,
    previous: T,
    features: Features,
    onCost?: CostListener,
  ) => readonly FieldError[]
  /** If true, `validateUpdate` does all update validation and `validate` runs only on create. */
  readonly judgesChanges?: boolean
  /** Validates an update through `/status`. */
  readonly validateStatusUpdate?: (
    next: T,
    previous: T,
    features: Features,
    onCost?: CostListener,
  ) => readonly FieldError[]
  readonly columns: readonly TableColumn<T>[]
  /** Getters for the supported field selectors, other than metadata.name and metadata.namespace. */
  readonly selectableFields: Readonly<Record<string, (object: T) => string>>
}
