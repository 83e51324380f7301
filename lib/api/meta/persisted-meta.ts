/** The metadata of an object that was read from the API server. */
import type { ObjectMeta } from '../types.ts'

export interface PersistedMeta extends ObjectMeta {
  readonly name: string
  readonly uid: string
  readonly resourceVersion: string
  readonly creationTimestamp: string
}

export interface NamespacedMeta extends PersistedMeta {
  readonly namespace: string
}
