/** A pod on this node. It always has a name and a uid, but a static pod has no resourceVersion. */
import type * as api from '../api/types.ts'

export type Pod = api.Pod & {
  readonly metadata: api.ObjectMeta & { readonly name: string; readonly uid: string }
}
