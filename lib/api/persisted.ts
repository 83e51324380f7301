/**
 * Types for objects that were read from the API server. Their required and defaulted fields are present, so
 * `deployment.spec.replicas` is a number. Components import their kinds from here. For an object that has yet
 * to be created, or that has not been validated, they use the types of `types.ts`.
 */
import type { PersistedKinds } from './generated/persisted.ts'
import type { PersistedMeta } from './meta/persisted-meta.ts'
import type * as api from './types.ts'

export type * from './generated/persisted.ts'
export type * from './meta/persisted-meta.ts'

/** What the server returns for a `T`. A type that is not a built-in kind gains only its metadata. */
export type Persisted<T> = T extends unknown
  ? [GeneratedType<T>] extends [never]
    ? T & { readonly metadata: PersistedMeta }
    : GeneratedType<T> extends infer Generated extends T & { readonly metadata: PersistedMeta }
      ? Generated
      : never
  : never

type GeneratedType<T, Pair = PersistedKinds> = Pair extends readonly [infer Given, infer Generated]
  ? IsSame<T, Given> extends true
    ? Generated
    : never
  : never

/** Assignability cannot tell kinds apart, because most of their fields are optional. This tests identity. */
type IsSame<A, B> = (<X>() => X extends A ? 1 : 2) extends <X>() => X extends B ? 1 : 2 ? true : false

/** An object whose name is known, whether or not it has been stored. */
export type Named<T> = T & { readonly metadata: api.ObjectMeta & { readonly name: string } }

/** An object with a name and a uid but possibly no resourceVersion, such as one about to be stored. */
export type Identified<T> = T & {
  readonly metadata: api.ObjectMeta & { readonly name: string; readonly uid: string }
}

/** The inverse of `Persisted`: a built-in kind as a client may send it. */
export type Unsaved<T, Pair = PersistedKinds> = T extends unknown
  ? Pair extends readonly [infer Given, infer Generated]
    ? IsSame<T, Generated> extends true
      ? Given
      : never
    : never
  : never
